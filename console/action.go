package console

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"

	"kvorum/console/markup"
	"kvorum/console/sealed"
	"kvorum/console/web"
	"kvorum/console/widget"
)

const (
	// formBytes limits the request body of an action. It fits a record of Kafka's default maximum size, because form encoding can expand each byte to
	// three.
	formBytes = 4 << 20
	// shownSteps is the maximum number of steps on a page. The JSON response has all steps.
	shownSteps = 1000
)

// identifyPlan sets the plan's ID. Plans with the same path, steps, fields and warnings get the same ID.
func identifyPlan(p *web.Plan, r *http.Request) error {
	text, err := json.Marshal([]any{r.URL.EscapedPath(), p.Steps, p.Fields, p.Warnings})
	sum := sha256.Sum256(text)
	p.ID = hex.EncodeToString(sum[:16])
	return err
}

func (c *Console) act(a *web.Action) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		r.Body = http.MaxBytesReader(w, r.Body, formBytes)
		switch err := errors.Join(r.ParseForm(), c.checkOrigin(r)); {
		case !c.options.AllowChanges:
			c.fail(w, r, http.StatusForbidden,
				"This console is read-only. To allow changes, start it with --read-only=false or, on a node, set kvorum.console.changes.enable=true.")
			return
		case err != nil:
			c.fail(w, r, http.StatusBadRequest, err.Error())
			return
		case !web.IsAPIRequest(r) && !sessionOf(r.Context()).validFormToken(r.PostForm.Get("form")):
			c.fail(w, r, http.StatusForbidden, "This form is not from this console, or is from an earlier session. Reload the page.")
			return
		}
		fields, err := sealed.Open(sessionOf(r.Context()).secret, r.PostForm)
		if err != nil {
			c.fail(w, r, http.StatusBadRequest, err.Error())
			return
		}
		r.PostForm = fields
		var p *web.Plan
		v, err := c.withCluster(r, func(v *web.Request) (err error) {
			if p, err = a.Plan(v); err != nil {
				return err
			}
			if err = identifyPlan(p, r); err != nil || r.PostForm.Get("plan") != p.ID {
				return err
			}
			err = p.Do(v.Ctx)
			p.Done = err == nil
			return err
		})
		c.report(w, r, a, v, p, explainDenial(r, "change", a.Requires, err))
	}
}

// report responds with the preview or the result of an action.
func (c *Console) report(w http.ResponseWriter, r *http.Request, a *web.Action, v *web.Request, p *web.Plan, err error) {
	status, requested := http.StatusOK, r.PostForm.Get("plan")
	var invalid web.FormError
	switch {
	case errors.As(err, &invalid) && !web.IsAPIRequest(r):
		c.write(w, web.StatusOf(err), c.layout(r, invalid.Title, a.Under, markup.Parts{problem(err.Error()), invalid.Form}, invalid.Assets...))
		return
	case err != nil:
		c.failUnder(w, r, web.StatusOf(err), messageOf(r, err), a.Under)
		return
	case !p.Done && requested != "":
		status = http.StatusConflict
	}
	switch {
	case web.IsAPIRequest(r):
		writeJSON(w, status, p)
	case p.Done:
		sealed.SetNotice(w, c.newCookie(r, noticeCookie), sessionOf(r.Context()).secret, p.Title)
		c.redirect(w, r, p.Then)
	default:
		p.Back = cmp.Or(p.Back, sectionPath(a.Under))
		c.write(w, status, c.layout(r, p.Title, a.Under, showPlan(v, p, requested != "")))
	}
}

func showPlan(v *web.Request, p *web.Plan, changed bool) markup.Part {
	var parts markup.Parts
	if changed {
		parts = append(parts, problem("No changes were applied, because the plan changed since the preview. Review the new plan."))
	}
	var lines [][]markup.Part
	for _, s := range p.Steps[:min(len(p.Steps), shownSteps)] {
		lines = append(lines, []markup.Part{markup.Text(s.What), changedValue("bad", s.What, s.Before), changedValue("good", s.What, s.After)})
	}
	if len(p.Steps) == 0 {
		return append(parts, markup.El("p", markup.Text("No changes are needed.")), widget.ButtonLink("Back", p.Back))
	}
	parts = append(parts, markup.El("p", markup.Class("state quiet"), markup.Text("Review the changes. Nothing is applied until you confirm.")),
		widget.Table("Planned changes", "", widget.TextColumns("Item", "Before", "After"), lines))
	if more := len(p.Steps) - shownSteps; more > 0 {
		parts = append(parts, markup.El("p", markup.Text(fmt.Sprintf("and %d more", more))))
	}
	if p.Note != "" {
		parts = append(parts, markup.El("p", markup.Text(p.Note)))
	}
	for _, warning := range p.Warnings {
		parts = append(parts, markup.El("p", markup.Class("warning"), markup.Text(warning)))
	}
	fields := url.Values{}
	maps.Copy(fields, v.PostForm)
	for name, value := range p.Fields {
		fields.Set(name, value)
	}
	fields.Set("plan", p.ID)
	fields.Del("form")
	if err := sealed.Seal(sessionOf(v.Context()).secret, fields, p.Secrets); err != nil {
		return problem("Cannot encrypt the secret fields of the form: " + err.Error())
	}
	var again markup.Parts
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		for _, value := range fields[name] {
			again = append(again, widget.Hidden(name, value))
		}
	}
	kind := "primary"
	if p.Destructive {
		kind = "destructive"
	}
	confirm := markup.El("button", markup.Class(kind), markup.Text(p.Button))
	return append(parts, v.CustomForm(v.URL.EscapedPath(), markup.Class("confirm"), again, confirm, widget.ButtonLink("Cancel", p.Back)))
}

// changedValue renders the value of a step. If name is a config with a unit, the readable form precedes the exact value.
func changedValue(kind, name string, text *string) markup.Part {
	if text == nil {
		return markup.El("span", markup.Class("quiet"), markup.Text("-"))
	}
	readable := widget.ConfigValue(name, *text)
	parts := markup.Parts{markup.El("pre", markup.Class(kind), markup.Text(readable))}
	if readable != *text {
		parts = append(parts, markup.El("small", markup.Text(*text)))
	}
	return parts
}
