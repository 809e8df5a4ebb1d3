package console

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/security"
	"kvorum/admin/topics"
	"kvorum/admin/undelete"
	"kvorum/console/configform"
	"kvorum/console/markup"
	"kvorum/console/web"
	"kvorum/console/widget"
)

// wasPartitions is the hidden field with the partition count that the edit form was rendered with.
const wasPartitions = "partitions.was"

// planCreate plans to create the topic "name". The fields "partitions", "replicas", "configs" (KEY=VALUE lines) and config.NAME are optional.
func planCreate(v *web.Request) (*web.Plan, error) {
	edits := configform.ForNewTopic(nil).Read(v.PostedValues())
	p, err := createPlan(v, edits)
	if err == nil || web.IsAPIRequest(v.Request) {
		return p, err
	}
	form, failed := loadNewTopicForm(v)
	if failed != nil {
		return nil, err
	}
	return nil, web.Redisplay(err, "Create a topic", newTopicEditor(v, form, web.Inputs{Values: v.PostForm, Err: err}, edits))
}

func createPlan(v *web.Request, edits *configform.Submission) (*web.Plan, error) {
	configs, err := configsIn(v.Posted("configs"))
	if err != nil {
		return nil, err
	}
	maps.Copy(configs, edits.Set)
	topic := topics.NewTopic{Name: strings.TrimSpace(v.Posted("name")), Partitions: -1, ReplicationFactor: -1, Configs: configs}
	p := &web.Plan{Title: "Create a topic", Button: "Create topic", Then: markup.Path("topics", topic.Name)}
	p.Steps = append(p.Steps, web.Step{What: "topic", After: &topic.Name})
	for _, n := range []struct {
		field string
		to    *int
		limit int
	}{{"partitions", &topic.Partitions, math.MaxInt32}, {"replicas", &topic.ReplicationFactor, math.MaxInt16}} {
		text := "cluster default"
		if given := strings.TrimSpace(v.Posted(n.field)); given != "" {
			if *n.to, err = strconv.Atoi(given); err != nil || *n.to < 1 || *n.to > n.limit {
				return nil, web.InvalidInput(n.field, fmt.Errorf("invalid %s %q: must be a positive integer of at most %d", n.field, given, n.limit))
			}
			text = given
		}
		p.Steps = append(p.Steps, web.Step{What: n.field, After: &text})
	}
	if err := web.InvalidEdits(edits); err != nil {
		return nil, err
	}
	for _, key := range slices.Sorted(maps.Keys(configs)) {
		p.Steps = append(p.Steps, web.Step{What: key, After: new(configs[key])})
	}
	create := func(dryRun bool) error {
		return topics.Create(v.Ctx, v.Cluster, []topics.NewTopic{topic}, dryRun)
	}
	p.Do = func(context.Context) error { return create(false) }
	switch err := create(true); web.KafkaErrorOf(err) {
	case kerr.InvalidTopicException, kerr.TopicAlreadyExists:
		return nil, web.InvalidInput("name", err)
	case kerr.InvalidPartitions:
		return nil, web.InvalidInput("partitions", err)
	case kerr.InvalidReplicationFactor:
		return nil, web.InvalidInput("replicas", err)
	default:
		return p, web.RejectEdits(edits, err)
	}
}

// planConfigure plans to change a topic's config overrides, and to increase its partition count to "partitions". Each field config.NAME changes one
// override. Alternatively, the KEY=VALUE lines in "configs" replace all overrides.
func planConfigure(v *web.Request) (*web.Plan, error) {
	topic, err := loadTopicForm(v)
	if err != nil {
		return nil, err
	}
	if topic.Configs == nil && (v.PostForm.Has("configs") || len(configform.Names(v.PostForm)) > 0) { // ALTER_CONFIGS implies DESCRIBE_CONFIGS.
		return nil, kerr.TopicAuthorizationFailed
	}
	edits := topic.Configs.Read(v.PostedValues())
	p := &web.Plan{Title: "Edit topic " + topic.Name, Button: "Apply changes", Then: markup.Path("topics", topic.Name), Back: markup.Path("topics", topic.Name)}
	if err := addTopicConfigs(p, v, topic, edits); err != nil {
		return nil, web.Redisplay(err, p.Title, topicEditor(v, topic, web.Inputs{Values: v.PostForm, Err: err}, edits))
	}
	return p, nil
}

// addTopicConfigs completes the plan of planConfigure, and has the cluster validate it.
func addTopicConfigs(p *web.Plan, v *web.Request, topic topicForm, edits *configform.Submission) error {
	total, err := postedPartitions(v, topic.Partitions)
	if err = errors.Join(err, web.InvalidEdits(edits)); err != nil {
		return err
	}
	if v.PostForm.Has("configs") {
		if len(configform.Names(v.PostForm)) > 0 {
			return web.BadRequest(errors.New("specify either the field configs or fields config.NAME, not both"))
		}
		configs, err := configsIn(v.Posted("configs"))
		if err != nil {
			return err
		}
		edits = topic.Configs.Replace(configs)
	}
	p.AddEdits(v, edits)
	if total > topic.Partitions {
		p.Steps = append(p.Steps, web.Step{What: "partitions", Before: new(strconv.Itoa(topic.Partitions)), After: new(strconv.Itoa(total))})
		p.Note = "Adding partitions cannot be undone, and may change which partition a key maps to."
	}
	if len(p.Steps) > 0 && topic.internal {
		p.Warnings, p.Destructive = append(p.Warnings, internalTopicWarning("Changing", topic.Name)), true
	}
	if minISR, _ := strconv.Atoi(edits.Set["min.insync.replicas"]); minISR > 1 && minISR >= topic.replicationFactor {
		p.Warnings = append(p.Warnings, fmt.Sprintf("The replication factor is %d, so min.insync.replicas=%d makes writes with acks=all fail "+
			"when a single replica is unavailable.", topic.replicationFactor, minISR))
	}
	change := func(dryRun bool) (err error) {
		if len(edits.Set)+len(edits.Remove) > 0 {
			err = web.RejectEdits(edits, topics.AlterConfigs(v.Ctx, v.Cluster, topic.Name, edits.Set, edits.Remove, dryRun))
		}
		if err == nil && total > topic.Partitions {
			if err = topics.AddPartitions(v.Ctx, v.Cluster, topic.Name, int32(min(total, math.MaxInt32)), dryRun); err != nil {
				err = web.InputError{Field: "partitions", Err: err}
			}
		}
		return err
	}
	p.Do = func(context.Context) error { return v.AwaitApplied(change(false)) }
	return change(true)
}

// postedPartitions returns the requested partition count, which is the current one if the user did not edit the field.
func postedPartitions(v *web.Request, current int) (int, error) {
	text := strings.TrimSpace(v.Posted("partitions"))
	if text == "" || text == v.Posted(wasPartitions) {
		return current, nil
	}
	total, err := strconv.Atoi(text)
	if err != nil || total < current {
		return 0, web.InvalidInput("partitions",
			fmt.Errorf("invalid partitions %q: must be an integer of at least %d, because partitions cannot be removed", text, current))
	}
	return total, nil
}

func planDelete(v *web.Request) (*web.Plan, error) {
	topic, err := loadTopic(v)
	if err != nil {
		return nil, err
	}
	was := fmt.Sprintf("%d partitions and their records", len(topic.Partitions))
	if len(topic.Partitions) == 1 {
		was = "1 partition and its records"
	}
	p := &web.Plan{Title: "Delete topic " + topic.Name, Button: "Delete topic", Then: "/topics", Back: markup.Path("topics", topic.Name), Destructive: true,
		Steps: []web.Step{{What: "topic " + topic.Name, Before: &was}}}
	if topic.Internal {
		p.Warnings = []string{internalTopicWarning("Deleting", topic.Name)}
	}
	if forecast, exists := undelete.ForecastRestore(v.Ctx, v.Cluster, []string{topic.Name})[topic.Name]; exists {
		p.Note = "This topic " + forecast.String() + "."
		if forecast.Restorable == undelete.FullyRestorable {
			p.Note = strings.Replace(p.Note, forecast.Window.String(), widget.Duration(forecast.Window.Milliseconds()).String(), 1)
		}
		mayList, _ := security.May(v.Ctx, v.Cluster, kmsg.ACLOperationAlter) // This only selects the next page.
		if mayList && forecast.Restorable == undelete.FullyRestorable {
			p.Then = "/deleted"
		}
	}
	p.Do = func(ctx context.Context) error {
		return v.AwaitRevoked(topics.Delete(ctx, v.Cluster, []string{topic.Name}))
	}
	return p, nil
}

func internalTopicWarning(verb, topic string) string {
	return topic + " is an internal topic, in which the brokers store state such as committed offsets or transactions. " + verb +
		" it can destroy that state for every application in the cluster."
}

// configsIn parses KEY=VALUE lines.
func configsIn(text string) (map[string]string, error) {
	configs := map[string]string{}
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, "\r\n")
		if strings.TrimSpace(line) == "" {
			continue
		}
		key, value, ok := strings.Cut(line, "=")
		key = strings.TrimSpace(key)
		if _, duplicate := configs[key]; !ok || key == "" || duplicate {
			return nil, web.BadRequest(fmt.Errorf("invalid line %q: expected KEY=VALUE with a unique key", line))
		}
		configs[key] = value
	}
	return configs, nil
}
