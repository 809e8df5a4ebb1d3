package securitypages

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"kvorum/admin/security"
	"kvorum/console/configform"
	"kvorum/console/markup"
	"kvorum/console/web"
	"kvorum/console/widget"
)

const quotasPath = "/security/quotas"

// limitOrder lists the limits by which quotas are sorted, most significant first.
var limitOrder = []string{"producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate", "connection_creation_rate"}

var quotaOrders = web.Orders[security.Quota]{
	"entity": web.ByText((*security.Quota).String),
	"limits": func(a, b *security.Quota) int {
		for _, key := range limitOrder {
			if order := cmp.Compare(a.Limits[key], b.Limits[key]); order != 0 {
				return order
			}
		}
		return 0
	},
}

func loadQuotas(v *web.Request) (web.Rows[*security.Quota], error) {
	all, err := security.Quotas(v.Ctx, v.Cluster, security.QuotaEntity{})
	if err != nil {
		return web.Rows[*security.Quota]{}, err
	}
	return quotaOrders.Page(v, web.PointersTo(web.Matching(v, all, security.Quota.String)))
}

func showQuotas(v *web.Request, quotas web.Rows[*security.Quota]) markup.Part {
	cells := func(q *security.Quota) []markup.Part {
		var limits []string
		for _, key := range slices.Sorted(maps.Keys(q.Limits)) {
			limits = append(limits, limitText(key, q.Limits[key]))
		}
		return []markup.Part{markup.Text(q.String()), markup.Text(strings.Join(limits, ", "))}
	}
	actions := func(q *security.Quota) markup.Part {
		return v.RowActions("Edit", "/security/quota?"+entityFields(q.QuotaEntity).Encode(), quotasPath+"/delete", hiddenEntity(q.QuotaEntity))
	}
	return markup.Parts{securityViews(v), web.ListToolbar(v, "Create a quota", "/security/quota"),
		web.EditableTable(v, quotas, "Quotas", "No quotas.", widget.TextColumns("Entity", "Limits"), cells, actions)}
}

// limitText formats a quota limit for display.
func limitText(key string, value float64) string {
	number := strconv.FormatFloat(value, 'f', -1, 64)
	switch key {
	case "producer_byte_rate":
		return "produce " + widget.Size(int64(value)).String() + "/s"
	case "consumer_byte_rate":
		return "fetch " + widget.Size(int64(value)).String() + "/s"
	case "request_percentage":
		return number + "% of a thread's time"
	case "controller_mutation_rate":
		return number + " partition mutations/s"
	case "connection_creation_rate":
		return number + " connections/s"
	}
	return key + "=" + number
}

// entityFields is the inverse of entityIn.
func entityFields(e security.QuotaEntity) url.Values {
	fields := url.Values{"user": {e.User}, "client_id": {e.ClientID}, "ip": {e.IP}}
	maps.DeleteFunc(fields, func(_ string, values []string) bool { return values[0] == "" })
	return fields
}

func entityIn(fields url.Values) security.QuotaEntity {
	return security.QuotaEntity{User: fields.Get("user"), ClientID: fields.Get("client_id"), IP: fields.Get("ip")}
}

// hiddenEntity passes an existing entity as the field "entity". It is URL-encoded, because a browser would alter line breaks in a name.
func hiddenEntity(e security.QuotaEntity) markup.Part {
	return widget.Hidden("entity", entityFields(e).Encode())
}

// postedEntity returns the entity in the field "entity", or else in the fields "user", "client_id" and "ip".
func postedEntity(v *web.Request) (e security.QuotaEntity, err error) {
	fields := v.PostedValues()
	if !web.IsAPIRequest(v.Request) { // A space around a typed name is an accident, and the quota would apply to no client.
		for _, values := range fields {
			values[0] = strings.TrimSpace(values[0])
		}
	}
	if fields.Has("entity") {
		if fields, err = url.ParseQuery(fields.Get("entity")); err != nil {
			return e, web.BadRequest(fmt.Errorf("invalid entity: %w", err))
		}
	}
	switch e = entityIn(fields); {
	case e == security.QuotaEntity{}:
		err = web.InvalidInput("user", errors.New("no entity specified: enter a user, a client ID, both, or an IP address"))
	case e.IP != "" && e.User+e.ClientID != "":
		err = web.InvalidInput("ip", errors.New("invalid entity: an IP address cannot be combined with a user or a client ID"))
	}
	return e, err
}

// quotaOf returns the limits of exactly one entity. It has none if the entity has no quota.
func quotaOf(v *web.Request, e security.QuotaEntity) (security.Quota, error) {
	none := security.Quota{QuotaEntity: e, Limits: map[string]float64{}}
	if e == (security.QuotaEntity{}) {
		return none, nil
	}
	all, err := security.Quotas(v.Ctx, v.Cluster, e) // The filter for a user also matches the user's quotas per client ID.
	if i := slices.IndexFunc(all, func(q security.Quota) bool { return q.QuotaEntity == e }); i >= 0 {
		return all[i], nil
	}
	return none, err
}

// loadQuota loads the quota of the entity in the query, or an empty quota for the form that creates one.
func loadQuota(v *web.Request) (security.Quota, error) { return quotaOf(v, entityIn(v.URL.Query())) }

func quotaTitle(v *web.Request) string {
	if e := entityIn(v.URL.Query()); e != (security.QuotaEntity{}) {
		return "Quota of " + e.String()
	}
	return "Create a quota"
}

func showQuota(v *web.Request, q security.Quota) markup.Part {
	return quotaEditor(v, q, web.Inputs{}, &configform.Submission{})
}

// quotaEditor renders the form for the limits of q. If q has no entity, the form also has the inputs for one.
func quotaEditor(v *web.Request, q security.Quota, in web.Inputs, edits *configform.Submission) markup.Part {
	entity := hiddenEntity(q.QuotaEntity)
	if q.QuotaEntity == (security.QuotaEntity{}) {
		entity = widget.Card("Entity", web.InputGrid(in.Text("User", "user", "", "A name without `User:`, "+
			"or `"+security.DefaultQuota+"` for each user without a quota."),
			in.Text("Client ID", "client_id", "", "Alone or with a user. Can be `"+security.DefaultQuota+"`."),
			in.Text("IP address", "ip", "", "Instead of a user and a client ID. Can be `"+security.DefaultQuota+"`.")))
	}
	return v.Editor(quotasPath, "Preview", quotasPath, entity,
		widget.Card("Limits", widget.Notice("An empty field sets no limit for this entity."), configform.ForQuota(q).Render(edits, nil)))
}

// planSaveQuota plans to change the limits that the fields config.NAME specify, for the entity that postedEntity returns.
func planSaveQuota(v *web.Request) (*web.Plan, error) {
	entity, err := postedEntity(v)
	var q security.Quota
	if err == nil {
		q, err = quotaOf(v, entity)
	}
	shown, title := q, "Edit the quota of "+entity.String()
	if !v.PostForm.Has("entity") {
		shown, title = security.Quota{}, "Create a quota"
	}
	// The form that creates a quota has the limits of all entity types, and the cluster rejects the ones that do not apply.
	edits := configform.ForQuota(security.Quota{Limits: q.Limits}).Read(v.PostedValues())
	if !v.PostForm.Has("entity") {
		edits.Overtaken = nil // The form that creates a quota did not show the existing limits.
	}
	set := map[string]float64{}
	for key, value := range edits.Set {
		set[key], _ = strconv.ParseFloat(value, 64) // Read has validated the number.
	}
	change := func(dryRun bool) error {
		if len(set)+len(edits.Remove) == 0 {
			return nil
		}
		return web.RejectEdits(edits, security.AlterQuota(v.Ctx, v.Cluster, entity, set, edits.Remove, dryRun))
	}
	if err == nil {
		err = web.InvalidEdits(edits)
	}
	if err == nil {
		err = change(true)
	}
	if err != nil {
		return nil, web.Redisplay(err, title, quotaEditor(v, shown, web.Inputs{Values: v.PostForm, Err: err}, edits))
	}
	p := &web.Plan{Title: title, Button: "Apply changes", Then: quotasPath, Back: quotasPath}
	p.AddEdits(v, edits)
	nameEntity(p, entity)
	p.Do = func(context.Context) error { return v.AwaitApplied(change(false)) }
	return p, nil
}

// planDeleteQuota plans to remove all limits of the entity that postedEntity returns.
func planDeleteQuota(v *web.Request) (*web.Plan, error) {
	entity, err := postedEntity(v)
	if err != nil {
		return nil, err
	}
	q, err := quotaOf(v, entity)
	if err != nil {
		return nil, err
	}
	if len(q.Limits) == 0 {
		return nil, web.NotFound(fmt.Errorf("quota of %s not found", entity))
	}
	p := &web.Plan{Title: "Delete the quota of " + entity.String(), Button: "Delete quota", Then: quotasPath, Back: quotasPath, Destructive: true}
	keys := slices.Sorted(maps.Keys(q.Limits))
	for _, key := range keys {
		p.Steps = append(p.Steps, web.Step{What: key, Before: new(strconv.FormatFloat(q.Limits[key], 'f', -1, 64))})
	}
	nameEntity(p, entity)
	p.Do = func(ctx context.Context) error {
		return v.AwaitApplied(security.AlterQuota(ctx, v.Cluster, entity, nil, keys, false))
	}
	return p, security.AlterQuota(v.Ctx, v.Cluster, entity, nil, keys, true)
}

// nameEntity adds the entity to each step. The path does not name it, and the plan's ID must depend on it.
func nameEntity(p *web.Plan, e security.QuotaEntity) {
	for i := range p.Steps {
		p.Steps[i].What = e.String() + ": " + p.Steps[i].What
	}
}
