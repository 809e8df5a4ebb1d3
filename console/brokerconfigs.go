package console

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/cluster"
	"kvorum/console/configform"
	"kvorum/console/markup"
	"kvorum/console/web"
	"kvorum/console/widget"
)

// featuredBrokerConfigs lists the configs that the form shows without expanding it.
var featuredBrokerConfigs = []string{"log.retention.ms", "log.retention.bytes", "log.segment.bytes", "message.max.bytes", "max.connections"}

// maxAddedConfigs limits the configs that one request can name in addition to the ones that the broker lists.
const maxAddedConfigs = 100

func loadBrokerConfigs(v *web.Request) (configform.Form, error) {
	id, err := brokerID(v)
	if err != nil {
		return nil, err
	}
	// A request to a broker that is down would be retried until it times out.
	if responds, err := cluster.Responds(v.Ctx, v.Cluster, id); err != nil {
		return nil, err
	} else if !responds {
		return nil, brokerUnavailable(v, id)
	}
	all, err := cluster.DescribeConfigs(v.Ctx, v.Cluster, kmsg.ConfigResourceTypeBroker, string(markup.Number(id)))
	if err != nil {
		return nil, err
	}
	return configform.ForBroker(all), nil
}

// brokerUnavailable returns the error for a broker that is not registered or does not respond.
func brokerUnavailable(v *web.Request, id int32) error {
	all, err := cluster.Brokers(v.Ctx, v.Cluster)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(all, func(b cluster.BrokerInfo) bool { return b.ID == id }) {
		return web.NotFound(fmt.Errorf("broker %d not found", id))
	}
	return fmt.Errorf("describe the configs of broker %d: the broker is not responding", id)
}

func showBrokerConfigs(v *web.Request, all configform.Form) markup.Part {
	all = web.Matching(v, all, func(f configform.Field) string { return f.Name })
	return markup.Parts{brokerViews(v), web.NameFilter(v),
		brokerConfigsTable(v.Paging(""), "Configs", "No configs match the filter.", all)}
}

func brokerConfigsTable(paging widget.Paging, caption, empty string, all configform.Form) markup.Part {
	wrapped := func(value markup.Part) markup.Part { return markup.El("div", markup.Class("config-value"), value) }
	var lines [][]markup.Part
	for i := range all {
		f := &all[i]
		source, updates, standard := unbroken(markup.Text(f.SourceName())), "restart", "-"
		if f.Overridden {
			source = widget.Badge("lead", f.SourceName())
		}
		if f.Dynamic {
			updates = "dynamic"
		}
		if f.Default != nil {
			standard = f.Readable(f.Default)
		}
		value := markup.Parts{markup.Text(f.Readable(f.Value))}
		if f.Value != nil && *f.Value != "" && *f.Value != f.Readable(f.Value) {
			value = append(value, markup.El("small", markup.Text(*f.Value)))
		}
		name := markup.El("span", markup.Class("mono"), markup.A("title", f.Description), markup.Text(f.Name))
		lines = append(lines, []markup.Part{name, wrapped(value), source, wrapped(markup.Text(standard)), markup.Text(updates)})
	}
	columns := widget.TextColumns("Config", "Value", "Source", "Kafka default", "Update")
	return paging.Table(caption, empty, web.WithOptional(columns, "Kafka default", "Update"), lines)
}

// loadBrokerForm loads the dynamic configs of a broker, and the configs that the query adds with ?add=NAME.
func loadBrokerForm(v *web.Request) (configform.Form, error) {
	return brokerFormWith(v, v.URL.Query()["add"])
}

func brokerFormWith(v *web.Request, names []string) (configform.Form, error) {
	all, err := loadBrokerConfigs(v)
	if err != nil {
		return nil, err
	}
	if len(names) > len(all)+maxAddedConfigs {
		return nil, web.BadRequest(errors.New("the request names too many configs"))
	}
	return all.WithBrokerConfigs(addedConfigs(names)...).Dynamic(), nil
}

// addedConfigs trims config names and drops the empty ones.
func addedConfigs(names []string) (added []string) {
	for _, name := range names {
		if name = strings.TrimSpace(name); name != "" {
			added = append(added, name)
		}
	}
	return added
}

func showBrokerForm(v *web.Request, form configform.Form) markup.Part {
	added := addedConfigs(v.URL.Query()["add"])
	var again markup.Parts
	for _, name := range added {
		again = append(again, widget.Hidden("add", name))
	}
	add := markup.El("form", again, widget.Input("Config name", "add", "", "listener.name.NAME.max.connections"),
		markup.El("button", markup.Text("Add to the form")))
	return markup.Parts{brokerViews(v), widget.Collapsible("Add a per-listener or unlisted config", widget.Notice("This reloads the form."), add),
		brokerEditor(v, form, &configform.Submission{}, added)}
}

func brokerEditor(v *web.Request, form configform.Form, edits *configform.Submission, added []string) markup.Part {
	id := v.PathValue("broker")
	return v.Editor(markup.Path("brokers", id, "configure"), "Preview changes", markup.Path("brokers", id), widget.Card("Dynamic configs",
		widget.Notice("A value overrides the cluster default and server.properties for this broker, without a restart. Clear a field to remove the override."),
		form.Render(edits, slices.Concat(featuredBrokerConfigs, added))))
}

// planBrokerConfigs plans to change the overrides of a broker that the fields config.NAME specify.
func planBrokerConfigs(v *web.Request) (*web.Plan, error) {
	id, err := brokerID(v)
	if err != nil {
		return nil, err
	}
	form, err := brokerFormWith(v, configform.Names(v.PostForm))
	if err != nil {
		return nil, err
	}
	edits := form.Read(v.PostedValues())
	back := markup.Path("brokers", v.PathValue("broker"))
	p := &web.Plan{Title: fmt.Sprintf("Edit the configs of broker %d", id), Button: "Apply changes", Then: back, Back: back}
	change := func(dryRun bool) error {
		if len(edits.Set)+len(edits.Remove) == 0 {
			return nil
		}
		return web.RejectEdits(edits, cluster.AlterBrokerConfigs(v.Ctx, v.Cluster, id, edits.Set, edits.Remove, dryRun))
	}
	if err = web.InvalidEdits(edits); err == nil {
		err = change(true)
	}
	if err != nil {
		return nil, web.Redisplay(err, p.Title, brokerEditor(v, form, edits, nil))
	}
	p.AddEdits(v, edits)
	p.Do = func(context.Context) error { return v.AwaitApplied(change(false)) }
	return p, nil
}
