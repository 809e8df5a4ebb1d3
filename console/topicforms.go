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

	"kvorum/admin/cluster"
	"kvorum/admin/undelete"
	"kvorum/console/configform"
	"kvorum/console/markup"
	"kvorum/console/web"
	"kvorum/console/widget"
)

var topicChangeRoutes = web.Routes{
	Pages: []*web.Page{
		web.PageOf(web.Page{Pattern: "/create-topic", API: "/create-topic", Under: "Topics", Title: web.Named("Create a topic"), Assets: web.EditorAssets},
			loadNewTopicForm, showNewTopic),
		web.PageOf(web.Page{Pattern: "/topics/{topic}/change", API: "/topics/{topic}/change", Under: "Topics", Title: web.ValueOf("topic"),
			Requires: web.DescribeTopic, Assets: web.EditorAssets}, loadTopicForm, showChange),
		web.PageOf(web.Page{Pattern: "/deleted", API: "/deleted", Under: "Topics", Title: web.Named("Deleted topics"),
			Requires: web.AlterCluster}, loadDeleted, showDeleted),
	},
	Actions: []*web.Action{
		{Path: "/topics", Under: "Topics", Plan: planCreate, Requires: "the CREATE permission on the topic or the cluster"},
		{Path: "/topics/{topic}/configure", Under: "Topics", Plan: planConfigure,
			Requires: "the ALTER_CONFIGS permission on the topic for configs, and ALTER for partitions"},
		{Path: "/topics/{topic}/delete", Under: "Topics", Plan: planDelete, Requires: "the DELETE permission on the topic"},
		{Path: "/deleted/{id}/restore", Under: "Topics", Plan: planRestore, Requires: web.AlterCluster},
	},
}

// featuredTopicConfigs lists the configs that the forms show without expanding them.
var featuredTopicConfigs = []string{"cleanup.policy", "compression.type", "max.message.bytes", "min.insync.replicas", "retention.bytes", "retention.ms"}

// createForm renders the link to the form that creates a topic.
func createForm(v *web.Request) markup.Part {
	return v.EditLink("button primary", "Create a topic", "/create-topic")
}

// newTopicForm is the data of the form that creates a topic. The defaults are empty if the principal may not describe the brokers' configs.
type newTopicForm struct {
	DefaultPartitions        string          `json:"default_partitions"`
	DefaultReplicationFactor string          `json:"default_replication_factor"`
	Configs                  configform.Form `json:"configs"`
}

func loadNewTopicForm(v *web.Request) (form newTopicForm, err error) {
	brokers, err := cluster.Brokers(v.Ctx, v.Cluster)
	if err != nil {
		return form, err
	}
	var configs []cluster.ConfigDescription
	if i := slices.IndexFunc(brokers, func(b cluster.BrokerInfo) bool { return b.State == cluster.BrokerUp }); i >= 0 {
		configs, err = cluster.DescribeConfigs(v.Ctx, v.Cluster, kmsg.ConfigResourceTypeBroker, string(markup.Number(brokers[i].ID)))
		if err != nil && !web.IsDenied(err) {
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

func showNewTopic(v *web.Request, form newTopicForm) markup.Part {
	return newTopicEditor(v, form, web.Inputs{}, &configform.Submission{})
}

func newTopicEditor(v *web.Request, form newTopicForm, in web.Inputs, edits *configform.Submission) markup.Part {
	hint := func(standard string) string { return strings.TrimSuffix("Cluster default: "+standard, ": ") }
	return v.Editor("/topics", "Preview", "/topics",
		widget.Card("Topic", web.InputGrid(in.Text("Name", "name", "orders", "Letters, digits, periods, underscores and hyphens."),
			in.Text("Partitions", "partitions", hint(form.DefaultPartitions), "Partitions can be added later, but not removed."),
			in.Text("Replication factor", "replicas", hint(form.DefaultReplicationFactor), "At most the number of brokers."))),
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

func loadTopicForm(v *web.Request) (form topicForm, err error) {
	topic, err := loadTopic(v)
	if err != nil {
		return form, err
	}
	form = topicForm{Name: topic.Name, Partitions: len(topic.Partitions), internal: topic.Internal, replicationFactor: replicationFactor(&topic)}
	configs, err := cluster.DescribeConfigs(v.Ctx, v.Cluster, kmsg.ConfigResourceTypeTopic, topic.Name)
	if web.IsDenied(err) {
		return form, nil
	}
	form.Configs = configform.ForTopic(configs)
	return form, err
}

// showChange renders the forms that edit and delete a topic. They have their own page, because the topic page would refresh while the user types.
func showChange(v *web.Request, t topicForm) markup.Part {
	count := strconv.Itoa(t.Partitions)
	parts := markup.Parts{topicViews(v, t.Name),
		topicEditor(v, t, web.Inputs{Values: url.Values{"partitions": {count}, wasPartitions: {count}}}, &configform.Submission{})}
	if !v.AllowChanges {
		return parts
	}
	return append(parts, markup.El("div", markup.Class("danger-zone"), widget.Card("Delete the topic",
		widget.Notice("Deleting the topic deletes its records and the committed offsets of its consumer groups. The preview shows whether it can be restored."),
		v.DangerForm(markup.Path("topics", t.Name, "delete"), "Delete this topic"))))
}

func topicEditor(v *web.Request, t topicForm, in web.Inputs, edits *configform.Submission) markup.Part {
	configs := widget.Notice("Viewing the configs requires the DESCRIBE_CONFIGS permission on the topic.")
	if t.Configs != nil {
		configs = markup.Parts{widget.Notice("Clear a field to remove the override and inherit the cluster's value."), t.Configs.Render(edits, featuredTopicConfigs)}
	}
	return v.Editor(markup.Path("topics", t.Name, "configure"), "Preview changes", markup.Path("topics", t.Name),
		widget.Card("Partitions", web.InputGrid(in.Text("Number of partitions", "partitions", "", "Partitions can be added, but not removed.")),
			widget.Hidden(wasPartitions, in.Values.Get(wasPartitions))),
		widget.Card("Configs", configs))
}

func loadDeleted(v *web.Request) ([]*undelete.DeletedTopic, error) {
	topics, err := undelete.DeletedTopics(v.Ctx, v.Access)
	if errors.Is(err, io.EOF) {
		err = nil // Apache Kafka brokers close the connection. They do not retain deleted topics.
	}
	if topics == nil {
		topics = []*undelete.DeletedTopic{}
	}
	return topics, err
}

func showDeleted(v *web.Request, topics []*undelete.DeletedTopic) markup.Part {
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
			v.CustomForm(markup.Path("deleted", t.ID.String(), "restore"), markup.El("button", markup.Text("Restore")))})
	}
	columns := slices.Concat(widget.TextColumns("Topic", "State"), widget.NumberColumns("Partitions", "Size", "Expires in"),
		[]widget.Column{{Name: "Action", Number: true, Unsorted: true}})
	return markup.Parts{
		widget.Views(v.URL, "Topics", widget.View{Name: "All topics", Address: "/topics"}, widget.View{Name: "Deleted topics", Address: "/deleted"}),
		v.Paging("").Table("Restorable topics", "No restorable topics. kvorum brokers retain deleted topics for a limited time.", columns, rows),
	}
}

// planRestore plans to restore a deleted topic. The field "as" gives it a new name, in case the original name is in use.
func planRestore(v *web.Request) (*web.Plan, error) {
	how := undelete.Restoration{As: v.Posted("as"), DryRun: true}
	t, err := undelete.RestoreTopic(v.Ctx, v.Access, v.PathValue("id"), how)
	if err != nil {
		return nil, err
	}
	name, now := t.Name, fmt.Sprintf("%d partitions, their records, and the committed offsets of consumer groups", t.Partitions)
	if how.As != "" {
		name = how.As
	}
	p := &web.Plan{Title: "Restore topic " + t.Name, Button: "Restore", Back: "/deleted", Then: markup.Path("topics", name)}
	p.Steps = []web.Step{{What: "topic " + name, After: &now}}
	p.Do = func(ctx context.Context) error {
		how.DryRun = false
		_, err := undelete.RestoreTopic(ctx, v.Access, v.PathValue("id"), how)
		return err
	}
	return p, nil
}
