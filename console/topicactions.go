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

	"kvorum/admin"
	"kvorum/console/configform"
	"kvorum/console/markup"
	"kvorum/console/widget"
)

func inTopics(do func(*admin.Topics) error) func(*pageRequest) error {
	return func(v *pageRequest) error {
		topics := v.cluster.Topics()
		defer topics.Close()
		return do(topics)
	}
}

// wasPartitions is the hidden field with the partition count that the edit form was rendered with.
const wasPartitions = "partitions.was"

// planCreate plans to create the topic "name". The fields "partitions", "replicas", "configs" (KEY=VALUE lines) and config.NAME are optional.
func planCreate(v *pageRequest) (*plan, error) {
	edits := configform.ForNewTopic(nil).Read(v.postedValues())
	p, err := createPlan(v, edits)
	if err == nil || isAPIRequest(v.Request) {
		return p, err
	}
	form, failed := loadNewTopicForm(v)
	if failed != nil {
		return nil, err
	}
	return nil, redisplay(err, "Create a topic", newTopicEditor(v, form, inputs{v.PostForm, err}, edits))
}

func createPlan(v *pageRequest, edits *configform.Submission) (*plan, error) {
	configs, err := configsIn(v.posted("configs"))
	if err != nil {
		return nil, err
	}
	maps.Copy(configs, edits.Set)
	topic := admin.NewTopic{Name: strings.TrimSpace(v.posted("name")), Partitions: -1, ReplicationFactor: -1, Configs: configs}
	p := &plan{title: "Create a topic", button: "Create topic", then: markup.Path("topics", topic.Name)}
	p.Steps = append(p.Steps, step{What: "topic", After: &topic.Name})
	for _, n := range []struct {
		field string
		to    *int
		limit int
	}{{"partitions", &topic.Partitions, math.MaxInt32}, {"replicas", &topic.ReplicationFactor, math.MaxInt16}} {
		text := "cluster default"
		if given := strings.TrimSpace(v.posted(n.field)); given != "" {
			if *n.to, err = strconv.Atoi(given); err != nil || *n.to < 1 || *n.to > n.limit {
				return nil, invalidInput(n.field, fmt.Errorf("invalid %s %q: must be a positive integer of at most %d", n.field, given, n.limit))
			}
			text = given
		}
		p.Steps = append(p.Steps, step{What: n.field, After: &text})
	}
	if err := invalidEdits(edits); err != nil {
		return nil, err
	}
	for _, key := range slices.Sorted(maps.Keys(configs)) {
		p.Steps = append(p.Steps, step{What: key, After: new(configs[key])})
	}
	create := func(dryRun bool) error {
		return inTopics(func(t *admin.Topics) error { return t.Create(v.ctx, []admin.NewTopic{topic}, dryRun) })(v)
	}
	p.do = func(context.Context) error { return create(false) }
	switch err := create(true); kafkaErrorOf(err) {
	case kerr.InvalidTopicException, kerr.TopicAlreadyExists:
		return nil, invalidInput("name", err)
	case kerr.InvalidPartitions:
		return nil, invalidInput("partitions", err)
	case kerr.InvalidReplicationFactor:
		return nil, invalidInput("replicas", err)
	default:
		return p, rejectEdits(edits, err)
	}
}

// planConfigure plans to change a topic's config overrides, and to increase its partition count to "partitions". Each field config.NAME changes one
// override. Alternatively, the KEY=VALUE lines in "configs" replace all overrides.
func planConfigure(v *pageRequest) (*plan, error) {
	topic, err := loadTopicForm(v)
	if err != nil {
		return nil, err
	}
	if topic.Configs == nil && (v.PostForm.Has("configs") || len(configform.Names(v.PostForm)) > 0) { // ALTER_CONFIGS implies DESCRIBE_CONFIGS.
		return nil, kerr.TopicAuthorizationFailed
	}
	edits := topic.Configs.Read(v.postedValues())
	p := &plan{title: "Edit topic " + topic.Name, button: "Apply changes", then: markup.Path("topics", topic.Name), back: markup.Path("topics", topic.Name)}
	if err := p.configure(v, topic, edits); err != nil {
		return nil, redisplay(err, p.title, topicEditor(v, topic, inputs{v.PostForm, err}, edits))
	}
	return p, nil
}

// configure completes the plan of planConfigure, and has the cluster validate it.
func (p *plan) configure(v *pageRequest, topic topicForm, edits *configform.Submission) error {
	total, err := postedPartitions(v, topic.Partitions)
	if err = errors.Join(err, invalidEdits(edits)); err != nil {
		return err
	}
	if v.PostForm.Has("configs") {
		if len(configform.Names(v.PostForm)) > 0 {
			return badRequestError{errors.New("specify either the field configs or fields config.NAME, not both")}
		}
		configs, err := configsIn(v.posted("configs"))
		if err != nil {
			return err
		}
		edits = topic.Configs.Replace(configs)
	}
	p.addEdits(v, edits)
	if total > topic.Partitions {
		p.Steps = append(p.Steps, step{What: "partitions", Before: new(strconv.Itoa(topic.Partitions)), After: new(strconv.Itoa(total))})
		p.Note = "Adding partitions cannot be undone, and may change which partition a key maps to."
	}
	if len(p.Steps) > 0 && topic.internal {
		p.Warnings, p.destructive = append(p.Warnings, internalTopicWarning("Changing", topic.Name)), true
	}
	if minISR, _ := strconv.Atoi(edits.Set["min.insync.replicas"]); minISR > 1 && minISR >= topic.replicationFactor {
		p.Warnings = append(p.Warnings, fmt.Sprintf("The replication factor is %d, so min.insync.replicas=%d makes writes with acks=all fail "+
			"when a single replica is unavailable.", topic.replicationFactor, minISR))
	}
	change := func(dryRun bool) error {
		return inTopics(func(t *admin.Topics) (err error) {
			if len(edits.Set)+len(edits.Remove) > 0 {
				err = rejectEdits(edits, t.AlterConfigs(v.ctx, topic.Name, edits.Set, edits.Remove, dryRun))
			}
			if err == nil && total > topic.Partitions {
				if err = t.AddPartitions(v.ctx, topic.Name, int32(min(total, math.MaxInt32)), dryRun); err != nil {
					err = inputError{"partitions", err}
				}
			}
			return err
		})(v)
	}
	p.do = func(context.Context) error { return v.awaitApplied(change(false)) }
	return change(true)
}

// postedPartitions returns the requested partition count, which is the current one if the user did not edit the field.
func postedPartitions(v *pageRequest, current int) (int, error) {
	text := strings.TrimSpace(v.posted("partitions"))
	if text == "" || text == v.posted(wasPartitions) {
		return current, nil
	}
	total, err := strconv.Atoi(text)
	if err != nil || total < current {
		return 0, invalidInput("partitions",
			fmt.Errorf("invalid partitions %q: must be an integer of at least %d, because partitions cannot be removed", text, current))
	}
	return total, nil
}

func planDelete(v *pageRequest) (*plan, error) {
	topic, err := loadTopic(v)
	if err != nil {
		return nil, err
	}
	was := fmt.Sprintf("%d partitions and their records", len(topic.Partitions))
	if len(topic.Partitions) == 1 {
		was = "1 partition and its records"
	}
	p := &plan{title: "Delete topic " + topic.Name, button: "Delete topic", then: "/topics", back: markup.Path("topics", topic.Name), destructive: true,
		Steps: []step{{What: "topic " + topic.Name, Before: &was}}}
	if topic.Internal {
		p.Warnings = []string{internalTopicWarning("Deleting", topic.Name)}
	}
	err = inTopics(func(t *admin.Topics) error {
		if forecast, exists := t.ForecastRestore(v.ctx, []string{topic.Name})[topic.Name]; exists {
			p.Note = "This topic " + forecast.String() + "."
			if forecast.Restorable == admin.FullyRestorable {
				p.Note = strings.Replace(p.Note, forecast.Window.String(), widget.Duration(forecast.Window.Milliseconds()).String(), 1)
			}
			mayList, _ := v.cluster.May(v.ctx, kmsg.ACLOperationAlter) // This only selects the next page.
			if mayList && forecast.Restorable == admin.FullyRestorable {
				p.then = "/deleted"
			}
		}
		return nil
	})(v)
	p.do = func(ctx context.Context) error {
		return inTopics(func(t *admin.Topics) error { return t.Delete(ctx, []string{topic.Name}) })(v)
	}
	return p, err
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
			return nil, badRequestError{fmt.Errorf("invalid line %q: expected KEY=VALUE with a unique key", line)}
		}
		configs[key] = value
	}
	return configs, nil
}
