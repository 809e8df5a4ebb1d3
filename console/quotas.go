package console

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

	"kvorum/admin"
	"kvorum/console/configform"
	"kvorum/console/markup"
	"kvorum/console/widget"
)

const quotasPath = "/security/quotas"

// limitOrder lists the limits by which quotas are sorted, most significant first.
var limitOrder = []string{"producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate", "connection_creation_rate"}

var quotaOrders = orders[admin.Quota]{
	"entity": byText((*admin.Quota).String),
	"limits": func(a, b *admin.Quota) int {
		for _, key := range limitOrder {
			if order := cmp.Compare(a.Limits[key], b.Limits[key]); order != 0 {
				return order
			}
		}
		return 0
	},
}

func loadQuotas(v *pageRequest) (rows[*admin.Quota], error) {
	all, err := v.cluster.Quotas(v.ctx, admin.QuotaEntity{})
	if err != nil {
		return rows[*admin.Quota]{}, err
	}
	return quotaOrders.page(v, pointersTo(matching(v, all, admin.Quota.String)))
}

func showQuotas(v *pageRequest, quotas rows[*admin.Quota]) markup.Part {
	cells := func(q *admin.Quota) []markup.Part {
		var limits []string
		for _, key := range slices.Sorted(maps.Keys(q.Limits)) {
			limits = append(limits, limitText(key, q.Limits[key]))
		}
		return []markup.Part{markup.Text(q.String()), markup.Text(strings.Join(limits, ", "))}
	}
	actions := func(q *admin.Quota) markup.Part {
		return v.rowActions("Edit", "/security/quota?"+entityFields(q.QuotaEntity).Encode(), quotasPath+"/delete", hiddenEntity(q.QuotaEntity))
	}
	return markup.Parts{securityViews(v), listToolbar(v, "Create a quota", "/security/quota"),
		editableTable(v, quotas, "Quotas", "No quotas.", widget.TextColumns("Entity", "Limits"), cells, actions)}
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
func entityFields(e admin.QuotaEntity) url.Values {
	fields := url.Values{"user": {e.User}, "client_id": {e.ClientID}, "ip": {e.IP}}
	maps.DeleteFunc(fields, func(_ string, values []string) bool { return values[0] == "" })
	return fields
}

func entityIn(fields url.Values) admin.QuotaEntity {
	return admin.QuotaEntity{User: fields.Get("user"), ClientID: fields.Get("client_id"), IP: fields.Get("ip")}
}

// hiddenEntity passes an existing entity as the field "entity". It is URL-encoded, because a browser would alter line breaks in a name.
func hiddenEntity(e admin.QuotaEntity) markup.Part {
	return widget.Hidden("entity", entityFields(e).Encode())
}

// postedEntity returns the entity in the field "entity", or else in the fields "user", "client_id" and "ip".
func postedEntity(v *pageRequest) (e admin.QuotaEntity, err error) {
	fields := v.postedValues()
	if !isAPIRequest(v.Request) { // A space around a typed name is an accident, and the quota would apply to no client.
		for _, values := range fields {
			values[0] = strings.TrimSpace(values[0])
		}
	}
	if fields.Has("entity") {
		if fields, err = url.ParseQuery(fields.Get("entity")); err != nil {
			return e, badRequestError{fmt.Errorf("invalid entity: %w", err)}
		}
	}
	switch e = entityIn(fields); {
	case e == admin.QuotaEntity{}:
		err = invalidInput("user", errors.New("no entity specified: enter a user, a client ID, both, or an IP address"))
	case e.IP != "" && e.User+e.ClientID != "":
		err = invalidInput("ip", errors.New("invalid entity: an IP address cannot be combined with a user or a client ID"))
	}
	return e, err
}

// quotaOf returns the limits of exactly one entity. It has none if the entity has no quota.
func quotaOf(v *pageRequest, e admin.QuotaEntity) (admin.Quota, error) {
	none := admin.Quota{QuotaEntity: e, Limits: map[string]float64{}}
	if e == (admin.QuotaEntity{}) {
		return none, nil
	}
	all, err := v.cluster.Quotas(v.ctx, e) // The filter for a user also matches the user's quotas per client ID.
	if i := slices.IndexFunc(all, func(q admin.Quota) bool { return q.QuotaEntity == e }); i >= 0 {
		return all[i], nil
	}
	return none, err
}

// loadQuota loads the quota of the entity in the query, or an empty quota for the form that creates one.
func loadQuota(v *pageRequest) (admin.Quota, error) { return quotaOf(v, entityIn(v.URL.Query())) }

func quotaTitle(v *pageRequest) string {
	if e := entityIn(v.URL.Query()); e != (admin.QuotaEntity{}) {
		return "Quota of " + e.String()
	}
	return "Create a quota"
}

func showQuota(v *pageRequest, q admin.Quota) markup.Part {
	return quotaEditor(v, q, inputs{}, &configform.Submission{})
}

// quotaEditor renders the form for the limits of q. If q has no entity, the form also has the inputs for one.
func quotaEditor(v *pageRequest, q admin.Quota, in inputs, edits *configform.Submission) markup.Part {
	entity := hiddenEntity(q.QuotaEntity)
	if q.QuotaEntity == (admin.QuotaEntity{}) {
		entity = widget.Card("Entity", inputGrid(in.text("User", "user", "", "A name without `User:`, or `"+admin.DefaultQuota+"` for each user without a quota."),
			in.text("Client ID", "client_id", "", "Alone or with a user. Can be `"+admin.DefaultQuota+"`."),
			in.text("IP address", "ip", "", "Instead of a user and a client ID. Can be `"+admin.DefaultQuota+"`.")))
	}
	return v.editor(quotasPath, "Preview", quotasPath, entity,
		widget.Card("Limits", widget.Notice("An empty field sets no limit for this entity."), configform.ForQuota(q).Render(edits, nil)))
}

// planSaveQuota plans to change the limits that the fields config.NAME specify, for the entity that postedEntity returns.
func planSaveQuota(v *pageRequest) (*plan, error) {
	entity, err := postedEntity(v)
	var q admin.Quota
	if err == nil {
		q, err = quotaOf(v, entity)
	}
	shown, title := q, "Edit the quota of "+entity.String()
	if !v.PostForm.Has("entity") {
		shown, title = admin.Quota{}, "Create a quota"
	}
	// The form that creates a quota has the limits of all entity types, and the cluster rejects the ones that do not apply.
	edits := configform.ForQuota(admin.Quota{Limits: q.Limits}).Read(v.postedValues())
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
		return rejectEdits(edits, v.cluster.AlterQuota(v.ctx, entity, set, edits.Remove, dryRun))
	}
	if err == nil {
		err = invalidEdits(edits)
	}
	if err == nil {
		err = change(true)
	}
	if err != nil {
		return nil, redisplay(err, title, quotaEditor(v, shown, inputs{v.PostForm, err}, edits))
	}
	p := &plan{title: title, button: "Apply changes", then: quotasPath, back: quotasPath}
	p.addEdits(v, edits)
	p.nameEntity(entity)
	p.do = func(context.Context) error { return v.awaitApplied(change(false)) }
	return p, nil
}

// planDeleteQuota plans to remove all limits of the entity that postedEntity returns.
func planDeleteQuota(v *pageRequest) (*plan, error) {
	entity, err := postedEntity(v)
	if err != nil {
		return nil, err
	}
	q, err := quotaOf(v, entity)
	if err != nil {
		return nil, err
	}
	if len(q.Limits) == 0 {
		return nil, notFoundError{fmt.Errorf("quota of %s not found", entity)}
	}
	p := &plan{title: "Delete the quota of " + entity.String(), button: "Delete quota", then: quotasPath, back: quotasPath, destructive: true}
	keys := slices.Sorted(maps.Keys(q.Limits))
	for _, key := range keys {
		p.Steps = append(p.Steps, step{What: key, Before: new(strconv.FormatFloat(q.Limits[key], 'f', -1, 64))})
	}
	p.nameEntity(entity)
	p.do = func(ctx context.Context) error {
		return v.awaitApplied(v.cluster.AlterQuota(ctx, entity, nil, keys, false))
	}
	return p, v.cluster.AlterQuota(v.ctx, entity, nil, keys, true)
}

// nameEntity adds the entity to each step. The path does not name it, and the plan's ID must depend on it.
func (p *plan) nameEntity(e admin.QuotaEntity) {
	for i := range p.Steps {
		p.Steps[i].What = e.String() + ": " + p.Steps[i].What
	}
}
