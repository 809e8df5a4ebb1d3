package console

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"kvorum/admin/cluster"
	"kvorum/admin/records"
	"kvorum/admin/topics"
	"kvorum/console/markup"
	"kvorum/console/web"
	"kvorum/console/widget"
)

// planProduce plans to produce one record from the form fields "value" and, optionally, "key", "headers" and "partition". If "value_schema" or
// "key_schema" is set, the value or key is JSON to encode with that schema. For Protobuf, "value_message" and "key_message" select the message.
func planProduce(v *web.Request) (*web.Plan, error) {
	topic := v.PathValue("topic")
	p := &web.Plan{Title: "Produce a record to " + topic, Button: "Produce"}
	record, err := addRecord(p, v, topic)
	if err != nil {
		return nil, err
	}
	headers, err := configsIn(v.Posted("headers"))
	if err != nil {
		return nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(headers)) {
		value := headers[name]
		record.Headers = append(record.Headers, records.Header{Key: name, Value: &value})
		p.Steps = append(p.Steps, web.Step{What: "header " + name, After: &value})
	}
	how := &records.Produce{Topic: topic, Partition: -1, Acks: "all", Compression: "none", MaxBytes: formBytes}
	if text := v.Posted("partition"); text != "" {
		id, err := strconv.ParseInt(text, 10, 32)
		if err != nil || id < 0 {
			return nil, web.BadRequest(fmt.Errorf("invalid partition %q", text))
		}
		how.Partition = int32(id)
		p.Steps = append(p.Steps, web.Step{What: "partition", After: &text})
	}
	p.Do = func(ctx context.Context) error {
		written, err := records.WriteOne(ctx, v.Cluster, how, record)
		p.Then = fmt.Sprintf("%s?partition=%d&from=%d&produced", markup.Path("topics", topic, "records"), written.Partition, written.Offset)
		return err
	}
	if _, err := loadTopic(v); err != nil { // Check that the topic exists.
		return nil, err
	}
	if v.Posted("key") == "" && isCompacted(v, topic) {
		err = web.FormError{Err: web.BadRequest(fmt.Errorf("topic %s is compacted, so a record needs a key", topic)), Title: p.Title, Form: produceFields(v)}
	}
	return p, err
}

// isCompacted returns false if the topic's configs are unavailable, because producing requires no permission to read them.
func isCompacted(v *web.Request, topic string) bool {
	configs, _ := topics.Configs(v.Ctx, v.Cluster, topic)
	return slices.ContainsFunc(configs, func(c cluster.BrokerConfig) bool {
		return c.Key == cleanupPolicyKey && strings.Contains(c.Value, "compact")
	})
}

// addRecord encodes the posted value and key with their schemas. It adds steps that show them as a consumer would decode them.
func addRecord(p *web.Plan, v *web.Request, topic string) (*records.Record, error) {
	record := &records.Record{}
	for _, part := range []struct {
		name string
		to   *[]byte
	}{{"value", &record.ValueBase64}, {"key", &record.KeyBase64}} {
		text := v.Posted(part.name)
		if text == "" && part.name == "key" {
			continue
		}
		created, err := records.Encode(v.Ctx, v.Cluster, topic, part.name == "key", text, v.Posted(part.name+"_schema"), v.Posted(part.name+"_message"))
		if err != nil {
			return nil, web.BadRequest(fmt.Errorf("%s: %w", part.name, err))
		}
		what := part.name
		if created.By != "" {
			what += " encoded with " + created.By
		}
		*part.to = created.Data
		p.Steps = append(p.Steps, web.Step{What: what, After: &created.Text})
	}
	return record, nil
}

// produceForm renders the form that planProduce reads, if the console allows changes.
func produceForm(v *web.Request) markup.Part {
	if !v.AllowChanges {
		return nil
	}
	return widget.Collapsible("Produce a record", produceFields(v))
}

// produceFields renders the form with the values that were posted, if any.
func produceFields(v *web.Request) markup.Part {
	input := func(label, name, hint string) markup.Part {
		return widget.Input(label, name, v.PostForm.Get(name), hint)
	}
	fields := []markup.Part{input("Key", "key", "none"), input("Partition", "partition", "by key"),
		widget.Textarea("Value", "value", v.PostForm.Get("value"), ""), widget.Textarea("Headers", "headers", v.PostForm.Get("headers"), "NAME=VALUE")}
	if v.Access.Schemas != nil {
		const which = "none, topic, ID or SUBJECT:VERSION"
		fields = append(fields, input("Value schema (enter the value as JSON)", "value_schema", which),
			input("Protobuf message", "value_message", "first message"), input("Key schema", "key_schema", which))
	}
	return v.ActionForm(markup.Path("topics", v.PathValue("topic"), "produce"), "Preview", fields...)
}
