package console

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin"
	"kvorum/console/configform"
	"kvorum/console/markup"
	"kvorum/console/widget"
)

var topicChangeRoutes = routes{
	pages: []*page{
		pageOf(page{pattern: "/create-topic", api: "/create-topic", under: "Topics", title: named("Create a topic"), assets: editorAssets},
			loadNewTopicForm, showNewTopic),
		pageOf(page{pattern: "/topics/{topic}/change", api: "/topics/{topic}/change", under: "Topics", title: valueOf("topic"),
			requires: describeTopic, assets: editorAssets}, loadTopicForm, showChange),
		pageOf(page{pattern: "/deleted", api: "/deleted", under: "Topics", title: named("Deleted topics"),
			requires: alterCluster}, loadDeleted, showDeleted),
	},
	actions: []*action{
		{"/topics", "Topics", planCreate, "the CREATE permission on the topic or the cluster"},
		{"/topics/{topic}/configure", "Topics", planConfigure, "the ALTER_CONFIGS permission on the topic for configs, and ALTER for partitions"},
		{"/topics/{topic}/delete", "Topics", planDelete, "the DELETE permission on the topic"},
		{"/deleted/{id}/restore", "Topics", planRestore, alterCluster},
	},
}

// featuredTopicConfigs lists the configs that the forms show without expanding them.
var featuredTopicConfigs = []string{"cleanup.policy", "compression.type", "max.message.bytes", "min.insync.replicas", "retention.bytes", "retention.ms"}

// createForm renders the link to the form that creates a topic.
func createForm(v *pageRequest) markup.Part {
	return v.editLink("button primary", "Create a topic", "/create-topic")
}

// newTopicForm is the data of the form that creates a topic. The defaults are empty if the principal may not describe the brokers' configs.
type newTopicForm struct {
	DefaultPartitions        string          `json:"default_partitions"`
	DefaultReplicationFactor string          `json:"default_replication_factor"`
	Configs                  configform.Form `json:"configs"`
}

func loadNewTopicForm(v *pageRequest) (form newTopicForm, err error) {
	brokers, err := v.cluster.Brokers(v.ctx)
	if err != nil {
		return form, err
	}
	var configs []admin.ConfigDescription
	if i := slices.IndexFunc(brokers, func(b admin.BrokerInfo) bool { return b.State == admin.BrokerUp }); i >= 0 {
		if configs, err = v.cluster.DescribeConfigs(v.ctx, kmsg.ConfigResourceTypeBroker, string(markup.Number(brokers[i].ID))); err != nil && !isDenied(err) {
			return form, err
		}
	}
	for _, c := range configs {
		switch {
		case c.Value == nil:
		case c.Key == "num.partitions":
			form.DefaultPartitions = *c.Value
		case c.Key == "default.replication.factor":
			form.DefaultReplicationFactor = *c.Value
		}
	}
	form.Configs = configform.ForNewTopic(configs)
	return form, nil
}

func showNewTopic(v *pageRequest, form newTopicForm) markup.Part {
	return newTopicEditor(v, form, inputs{}, &configform.Submission{})
}

func newTopicEditor(v *pageRequest, form newTopicForm, in inputs, edits *configform.Submission) markup.Part {
	hint := func(standard string) string { return strings.TrimSuffix("Cluster default: "+standard, ": ") }
	return v.editor("/topics", "Preview", "/topics",
		widget.Card("Topic", inputGrid(in.text("Name", "name", "orders", "Letters, digits, periods, underscores and hyphens."),
			in.text("Partitions", "partitions", hint(form.DefaultPartitions), "Partitions can be added later, but not removed."),
			in.text("Replication factor", "replicas", hint(form.DefaultReplicationFactor), "At most the number of brokers."))),
		widget.Card("Configs", widget.Notice("An empty field inherits the cluster's value."), form.Configs.Render(edits, featuredTopicConfigs)))
}

// topicForm is the data of the form that edits a topic. Configs is nil if the principal may not describe them.
type topicForm struct {
	Name       string          `json:"name"`
	Partitions int             `json:"partitions"`
	Configs    configform.Form `json:"configs"`

	internal          bool
	replicationFactor int
}

func loadTopicForm(v *pageRequest) (form topicForm, err error) {
	topic, err := loadTopic(v)
	if err != nil {
		return form, err
	}
	form = topicForm{Name: topic.Name, Partitions: len(topic.Partitions), internal: topic.Internal, replicationFactor: replicationFactor(&topic)}
	configs, err := v.cluster.DescribeConfigs(v.ctx, kmsg.ConfigResourceTypeTopic, topic.Name)
	if isDenied(err) {
		return form, nil
	}
	form.Configs = configform.ForTopic(configs)
	return form, err
}

// showChange renders the forms that edit and delete a topic. They have their own page, because the topic page would refresh while the user types.
func showChange(v *pageRequest, t topicForm) markup.Part {
	count := strconv.Itoa(t.Partitions)
	parts := markup.Parts{topicViews(v, t.Name),
		topicEditor(v, t, inputs{values: url.Values{"partitions": {count}, wasPartitions: {count}}}, &configform.Submission{})}
	if !v.options.AllowChanges {
		return parts
	}
	return append(parts, markup.El("div", markup.Class("danger-zone"), widget.Card("Delete the topic",
		widget.Notice("Deleting the topic deletes its records and the committed offsets of its consumer groups. The preview shows whether it can be restored."),
		v.dangerForm(markup.Path("topics", t.Name, "delete"), "Delete this topic"))))
}

func topicEditor(v *pageRequest, t topicForm, in inputs, edits *configform.Submission) markup.Part {
	configs := widget.Notice("Viewing the configs requires the DESCRIBE_CONFIGS permission on the topic.")
	if t.Configs != nil {
		configs = markup.Parts{widget.Notice("Clear a field to remove the override and inherit the cluster's value."), t.Configs.Render(edits, featuredTopicConfigs)}
	}
	return v.editor(markup.Path("topics", t.Name, "configure"), "Preview changes", markup.Path("topics", t.Name),
		widget.Card("Partitions", inputGrid(in.text("Number of partitions", "partitions", "", "Partitions can be added, but not removed.")),
			widget.Hidden(wasPartitions, in.values.Get(wasPartitions))),
		widget.Card("Configs", configs))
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
		rows = append(rows, []markup.Part{markup.Text(t.Name), state, markup.Number(t.Partitions), widget.Size(t.Bytes), wholeSeconds(max(t.LeftMs, 0)),
			v.postForm(markup.Path("deleted", t.ID.String(), "restore"), markup.El("button", markup.Text("Restore")))})
	}
	columns := slices.Concat(widget.TextColumns("Topic", "State"), widget.NumberColumns("Partitions", "Size", "Expires in"),
		[]widget.Column{{Name: "Action", Number: true, Unsorted: true}})
	return markup.Parts{
		widget.Views(v.URL, "Topics", widget.View{Name: "All topics", Address: "/topics"}, widget.View{Name: "Deleted topics", Address: "/deleted"}),
		v.paging("").Table("Restorable topics", "No restorable topics. kvorum brokers retain deleted topics for a limited time.", columns, rows),
	}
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
	p := &plan{title: "Restore topic " + t.Name, button: "Restore", back: "/deleted", then: markup.Path("topics", name)}
	p.Steps = []step{{What: "topic " + name, After: &now}}
	p.do = func(ctx context.Context) error {
		how.DryRun = false
		_, err := v.access.RestoreTopic(ctx, v.PathValue("id"), how)
		return err
	}
	return p, nil
}
