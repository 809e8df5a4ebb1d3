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
	"kvorum/console/widget"
)

var topicChangeRoutes = routes{
	pages: []*page{
		pageOf(page{pattern: "/topics/{topic}/change", under: "Topics", title: valueOf("topic"),
			requires: describeTopic}, loadEditable, showChange),
		pageOf(page{pattern: "/deleted", api: "/deleted", under: "Topics", title: named("Deleted topics"),
			requires: alterCluster}, loadDeleted, showDeleted),
	},
	actions: []*action{
		{"/topics", "Topics", planCreate},
		{"/topics/{topic}/configure", "Topics", planConfigure},
		{"/topics/{topic}/delete", "Topics", planDelete},
		{"/deleted/{id}/restore", "Topics", planRestore},
	},
}

func createForm(v *pageRequest) markup.Part {
	if !v.options.AllowChanges {
		return markup.Parts{}
	}
	return widget.Collapsible("Create a topic", v.form("/topics", "Preview", widget.Input("Name", "name", "", "orders"),
		widget.Input("Partitions", "partitions", "", "cluster default"), widget.Input("Replication factor", "replicas", "", "cluster default"),
		widget.Textarea("Configs", "configs", "", "retention.ms=86400000")))
}

// showChange renders the forms that edit a topic. They have their own page, because the topic page would refresh while the user types.
func showChange(v *pageRequest, t topicDetails) markup.Part {
	var configs strings.Builder
	for _, key := range slices.Sorted(maps.Keys(t.Configs)) {
		configs.WriteString(key + "=" + t.Configs[key] + "\n")
	}
	overrides := widget.Textarea("Config overrides, one per line (omitted configs use the cluster default)", "configs", configs.String(), "retention.ms=86400000")
	if why := t.Problems[configsPart]; why != "" {
		overrides = widget.Notice(why)
	}
	return markup.Parts{
		topicViews(v, t.Name),
		v.form(markup.Path("topics", t.Name, "configure"), "Preview changes",
			overrides,
			widget.Input("Partitions", "partitions", string(markup.Number(len(t.Partitions))), "")),
		markup.El("div", markup.Class("danger"), v.form(markup.Path("topics", t.Name, "delete"), "Delete this topic")),
	}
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
		state := widget.Badge("good", "intact")
		switch {
		case len(t.Incomplete) > 0:
			state = widget.Badge("bad", "records may be missing")
		case len(t.Transactions) > 0:
			state = widget.Badge("bad", "had open transactions")
		}
		left := (time.Duration(t.LeftMs) * time.Millisecond).Round(time.Second)
		rows = append(rows, []markup.Part{markup.Text(t.Name), state, markup.Number(t.Partitions), widget.Size(t.Bytes), markup.Text(left.String()),
			v.form(markup.Path("deleted", t.ID.String(), "restore"), "Restore")})
	}
	return markup.Parts{widget.Views(v.URL, "Topics", widget.View{Name: "All topics", Address: "/topics"}, widget.View{Name: "Deleted topics", Address: "/deleted"}),
		widget.Table("Restorable topics", "No restorable topics. kvorum brokers retain deleted topics for a limited time.",
			append(widget.TextColumns("Topic", "State"), append(widget.NumberColumns("Partitions", "Size", "Expires in"), widget.TextColumns("Action")...)...), rows)}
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
