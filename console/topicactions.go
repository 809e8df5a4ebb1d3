package console

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin"
	"kvorum/console/markup"
)

func inTopics(do func(*admin.Topics) error) func(*pageRequest) error {
	return func(v *pageRequest) error {
		topics := v.cluster.Topics()
		defer topics.Close()
		return do(topics)
	}
}

// planCreate plans to create the topic "name". The fields "partitions", "replicas" and "configs" are optional.
func planCreate(v *pageRequest) (*plan, error) {
	configs, err := configsIn(v.posted("configs"))
	if err != nil {
		return nil, err
	}
	topic := admin.NewTopic{Name: strings.TrimSpace(v.posted("name")), Partitions: -1, ReplicationFactor: -1, Configs: configs}
	p := &plan{title: "Create a topic", button: "Create topic", then: markup.Path("topics", topic.Name)}
	p.Steps = append(p.Steps, step{What: "topic", After: &topic.Name})
	for _, n := range []struct {
		field string
		to    *int
	}{{"partitions", &topic.Partitions}, {"replicas", &topic.ReplicationFactor}} {
		text := "cluster default"
		if given := v.posted(n.field); given != "" {
			if *n.to, err = strconv.Atoi(given); err != nil || *n.to < 1 {
				return nil, badRequestError{fmt.Errorf("invalid %s %q: must be a positive integer", n.field, given)}
			}
			text = given
		}
		p.Steps = append(p.Steps, step{What: n.field, After: &text})
	}
	p.Steps = append(p.Steps, configSteps(nil, configs)...)
	create := func(dryRun bool) error {
		return inTopics(func(t *admin.Topics) error { return t.Create(v.ctx, []admin.NewTopic{topic}, dryRun) })(v)
	}
	p.do = func(context.Context) error { return create(false) }
	return p, create(true)
}

// planConfigure plans to replace a topic's config overrides with "configs", if present, and to increase its partition count to "partitions".
func planConfigure(v *pageRequest) (*plan, error) {
	topic, err := loadEditable(v)
	if err != nil {
		return nil, err
	}
	configs, err := configsIn(v.posted("configs"))
	if err != nil {
		return nil, err
	}
	if _, present := v.PostForm["configs"]; !present { // An API client may only be adding partitions.
		configs = topic.Configs
	} else if topic.Problems[configsPart] != "" { // ALTER_CONFIGS implies DESCRIBE_CONFIGS.
		return nil, fmt.Errorf("changing the configs of topic %s requires the ALTER_CONFIGS permission: %w", topic.Name, kerr.TopicAuthorizationFailed)
	}
	var removed []string
	set := maps.Clone(configs)
	for key, value := range topic.Configs {
		if now, exists := configs[key]; !exists {
			removed = append(removed, key)
		} else if now == value {
			delete(set, key)
		}
	}
	slices.Sort(removed)
	p := &plan{title: "Edit topic " + topic.Name, button: "Apply changes", then: markup.Path("topics", topic.Name), Steps: configSteps(topic.Configs, configs)}
	total, err := strconv.Atoi(v.posted("partitions"))
	if v.posted("partitions") != "" && (err != nil || total < len(topic.Partitions)) {
		return nil,
			badRequestError{fmt.Errorf("invalid partitions %q: must be an integer of at least %d, because partitions cannot be removed", v.posted("partitions"),
				len(topic.Partitions))}
	}
	if total > len(topic.Partitions) {
		before, after := strconv.Itoa(len(topic.Partitions)), strconv.Itoa(total)
		p.Steps = append(p.Steps, step{What: "partitions", Before: &before, After: &after})
		p.Note = "Adding partitions cannot be undone, and may change which partition a key maps to."
	}
	change := func(dryRun bool) error {
		return inTopics(func(t *admin.Topics) (err error) {
			if len(set)+len(removed) > 0 {
				err = t.AlterConfigs(v.ctx, topic.Name, set, removed, dryRun)
			}
			if err == nil && total > len(topic.Partitions) {
				err = t.AddPartitions(v.ctx, topic.Name, int32(min(total, 1<<31-1)), dryRun)
			}
			return err
		})(v)
	}
	p.do = func(context.Context) error { return change(false) }
	return p, change(true)
}

func planDelete(v *pageRequest) (*plan, error) {
	topic, err := loadTopic(v)
	if err != nil {
		return nil, err
	}
	was := fmt.Sprintf("%d partitions and their records", len(topic.Partitions))
	p := &plan{title: "Delete topic " + topic.Name, button: "Delete topic", then: "/topics", Steps: []step{{What: "topic " + topic.Name, Before: &was}}}
	err = inTopics(func(t *admin.Topics) error {
		if forecast, exists := t.ForecastRestore(v.ctx, []string{topic.Name})[topic.Name]; exists {
			p.Note = "This topic " + forecast.String() + "."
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

// configSteps returns the differences between two sets of configs.
func configSteps(before, after map[string]string) (steps []step) {
	all := maps.Clone(after)
	for key := range before {
		all[key] = ""
	}
	for _, key := range slices.Sorted(maps.Keys(all)) {
		s := step{What: key}
		if value, exists := before[key]; exists {
			s.Before = &value
		}
		if value, exists := after[key]; exists {
			s.After = &value
		}
		if s.Before == nil || s.After == nil || *s.Before != *s.After {
			steps = append(steps, s)
		}
	}
	return steps
}
