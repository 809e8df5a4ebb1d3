package console

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"kvorum/admin"
	"kvorum/console/markup"
)

// input renders a text input for an action form.
func input(label, name, value, hint string) markup.Part {
	return markup.El("label", markup.Text(label), markup.El("input", markup.A("name", name), markup.A("value", value), markup.A("placeholder", hint)))
}

// textarea renders a multi-line input.
func textarea(label, name, value, hint string) markup.Part {
	return markup.El("label", markup.Class("wide"), markup.Text(label),
		markup.El("textarea", markup.A("name", name), markup.A("rows", "4"), markup.A("placeholder", hint), markup.Text(value)))
}

// collapsible renders a section that is collapsed until the user expands it.
func collapsible(title string, parts ...markup.Part) markup.Part {
	return markup.El("details", markup.El("summary", markup.Text(title)), markup.Parts(parts))
}

func createForm(v *pageRequest) markup.Part {
	if !v.options.AllowChanges {
		return markup.Parts{}
	}
	return collapsible("Create a topic", v.form("/topics", "Preview", input("Name", "name", "", "orders"),
		input("Partitions", "partitions", "", "cluster default"), input("Replication factor", "replicas", "", "cluster default"),
		textarea("Configs", "configs", "", "retention.ms=86400000")))
}

// showChange renders the forms that edit a topic. They have their own page, because the topic page would refresh while the user types.
func showChange(v *pageRequest, t topicDetails) markup.Part {
	var configs strings.Builder
	for _, key := range slices.Sorted(maps.Keys(t.Configs)) {
		configs.WriteString(key + "=" + t.Configs[key] + "\n")
	}
	overrides := textarea("Config overrides, one per line (omitted configs use the cluster default)", "configs", configs.String(), "retention.ms=86400000")
	if why := t.Problems[configsPart]; why != "" {
		overrides = notice(why)
	}
	return markup.Parts{
		topicViews(v, t.Name),
		v.form(markup.Path("topics", t.Name, "configure"), "Preview changes",
			overrides,
			input("Partitions", "partitions", string(markup.Number(len(t.Partitions))), "")),
		markup.El("div", markup.Class("danger"), v.form(markup.Path("topics", t.Name, "delete"), "Delete this topic")),
	}
}

func produceForm(v *pageRequest) markup.Part {
	if !v.options.AllowChanges {
		return markup.Parts{}
	}
	fields := []markup.Part{input("Key", "key", "", "none"), input("Partition", "partition", "", "by key"), textarea("Value", "value", "", ""),
		textarea("Headers", "headers", "", "NAME=VALUE")}
	if v.access.Schemas != nil {
		const which = "none, topic, ID or SUBJECT:VERSION"
		fields = append(fields, input("Value schema (enter the value as JSON)", "value_schema", "", which),
			input("Protobuf message", "value_message", "", "first message"), input("Key schema", "key_schema", "", which))
	}
	return collapsible("Produce a record", v.form(markup.Path("topics", v.PathValue("topic"), "produce"), "Preview", fields...))
}

func loadDeleted(v *pageRequest) ([]*admin.DeletedTopic, error) {
	topics, err := v.access.DeletedTopics(v.ctx)
	if errors.Is(err, io.EOF) {
		err = nil // Apache Kafka brokers close the connection. They do not retain deleted topics.
	}
	if topics == nil {
		topics = []*admin.DeletedTopic{}
	}
	return topics, err
}

func showDeleted(v *pageRequest, topics []*admin.DeletedTopic) markup.Part {
	var rows [][]markup.Part
	for _, t := range topics {
		state := badge("good", "intact")
		switch {
		case len(t.Incomplete) > 0:
			state = badge("bad", "records may be missing")
		case len(t.Transactions) > 0:
			state = badge("bad", "had open transactions")
		}
		left := (time.Duration(t.LeftMs) * time.Millisecond).Round(time.Second)
		rows = append(rows, []markup.Part{markup.Text(t.Name), state, markup.Number(t.Partitions), size(t.Bytes), markup.Text(left.String()),
			v.form(markup.Path("deleted", t.ID.String(), "restore"), "Restore")})
	}
	return markup.Parts{views(v, "Topics", view{"All topics", "/topics"}, view{"Deleted topics", "/deleted"}),
		table("Restorable topics", "No restorable topics. kvorum brokers retain deleted topics for a limited time.",
			append(textColumns("Topic", "State"), append(numberColumns("Partitions", "Size", "Expires in"), textColumns("Action")...)...), rows)}
}

// planRestore plans to restore a deleted topic. The field "as" gives it a new name, in case the original name is in use.
func planRestore(v *pageRequest) (*plan, error) {
	how := admin.Restoration{As: v.posted("as"), DryRun: true}
	t, err := v.access.RestoreTopic(v.ctx, v.PathValue("id"), how)
	if err != nil {
		return nil, err
	}
	name, now := t.Name, fmt.Sprintf("%d partitions, their records, and the committed offsets of consumer groups", t.Partitions)
	if how.As != "" {
		name = how.As
	}
	p := &plan{title: "Restore topic " + t.Name, button: "Restore", then: markup.Path("topics", name)}
	p.Steps = []step{{What: "topic " + name, After: &now}}
	p.do = func(ctx context.Context) error {
		how.DryRun = false
		_, err := v.access.RestoreTopic(ctx, v.PathValue("id"), how)
		return err
	}
	return p, nil
}
