package console

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"kvorum/console/markup"
	"kvorum/console/sealed"
	"kvorum/console/widget"
)

const (
	// formBytes limits the request body of an action. It fits a record of Kafka's default maximum size, because form encoding can expand each byte to
	// three.
	formBytes = 4 << 20
	// shownSteps is the maximum number of steps on a page. The JSON response has all steps.
	shownSteps = 1000
)

// action is a change that is requested by a POST to its path. Without a "plan" field, the response is a preview. If "plan" is the ID of that preview,
// the action is applied, unless the plan has changed in the meantime.
type action struct {
	path, under string
	plan        func(*pageRequest) (*plan, error)
	// requires names the permission that the change needs. It is empty if the errors of the action name it.
	requires string
}

// plan describes what an action will do.
type plan struct {
	ID    string `json:"plan"`
	Done  bool   `json:"done"`
	Steps []step `json:"steps"`
	// Note describes effects that the steps do not show.
	Note string `json:"note,omitempty"`
	// Warnings describe risks that the user should consider before confirming.
	Warnings []string `json:"warnings,omitempty"`
	// Fields are form fields that the confirming request must send in addition to, or instead of, the original ones.
	Fields map[string]string `json:"fields,omitempty"`

	title, button string
	do            func(context.Context) error
	then          string // page to redirect to; read after do returns
	// back is the page that Cancel returns to. The default is the navigation entry of the action.
	back string
	// destructive specifies that the action loses data or access, and gives the confirming button a warning color.
	destructive bool
	// secrets names the form fields that must not appear in a preview. They reach the confirming request encrypted.
	secrets []string
}

// step is a change to one value. Before or After is nil if the value is absent.
type step struct {
	What   string  `json:"what"`
	Before *string `json:"before"`
	After  *string `json:"after"`
}

// formError is an error that a browser shows above the form that caused it, so that the user can correct the input. The wrapped error determines the
// status.
type formError struct {
	error
	title  string
	form   markup.Part
	assets []string // as in page
}

func (e formError) Unwrap() error { return e.error }

// identify sets the plan's ID. Plans with the same path, steps, fields and warnings get the same ID.
func (p *plan) identify(r *http.Request) error {
	text, err := json.Marshal([]any{r.URL.EscapedPath(), p.Steps, p.Fields, p.Warnings})
	sum := sha256.Sum256(text)
	p.ID = hex.EncodeToString(sum[:16])
	return err
}

func (c *Console) act(a *action) http.HandlerFunc {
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
		case !isAPIRequest(r) && !sessionOf(r.Context()).validFormToken(r.PostForm.Get("form")):
			c.fail(w, r, http.StatusForbidden, "This form is not from this console, or is from an earlier session. Reload the page.")
			return
		}
		fields, err := sealed.Open(sessionOf(r.Context()).secret, r.PostForm)
		if err != nil {
			c.fail(w, r, http.StatusBadRequest, err.Error())
			return
		}
		r.PostForm = fields
		// A client disconnect must not leave the change half applied.
		r = r.WithContext(context.WithoutCancel(r.Context()))
		var p *plan
		v, err := c.withCluster(r, func(v *pageRequest) (err error) {
			if p, err = a.plan(v); err != nil {
				return err
			}
			if err = p.identify(r); err != nil || r.PostForm.Get("plan") != p.ID {
				return err
			}
			err = p.do(v.ctx)
			p.Done = err == nil
			return err
		})
		c.report(w, r, a, v, p, explainDenial(r, "change", a.requires, err))
	}
}

// report responds with the preview or the result of an action.
func (c *Console) report(w http.ResponseWriter, r *http.Request, a *action, v *pageRequest, p *plan, err error) {
	status, requested := http.StatusOK, r.PostForm.Get("plan")
	var invalid formError
	switch {
	case errors.As(err, &invalid) && !isAPIRequest(r):
		c.write(w, statusOf(err), c.layout(r, invalid.title, a.under, markup.Parts{problem(err.Error()), invalid.form}, invalid.assets...))
		return
	case err != nil:
		c.failUnder(w, r, statusOf(err), messageOf(r, err), a.under)
		return
	case !p.Done && requested != "":
		status = http.StatusConflict
	}
	switch {
	case isAPIRequest(r):
		writeJSON(w, status, p)
	case p.Done:
		sealed.SetNotice(w, c.newCookie(r, noticeCookie), sessionOf(r.Context()).secret, p.title)
		c.redirect(w, r, p.then)
	default:
		p.back = cmp.Or(p.back, sectionPath(a.under))
		c.write(w, status, c.layout(r, p.title, a.under, showPlan(v, p, requested != "")))
	}
}

func showPlan(v *pageRequest, p *plan, changed bool) markup.Part {
	var parts markup.Parts
	if changed {
		parts = append(parts, problem("No changes were applied, because the plan changed since the preview. Review the new plan."))
	}
	var lines [][]markup.Part
	for _, s := range p.Steps[:min(len(p.Steps), shownSteps)] {
		lines = append(lines, []markup.Part{markup.Text(s.What), changedValue("bad", s.What, s.Before), changedValue("good", s.What, s.After)})
	}
	if len(p.Steps) == 0 {
		return append(parts, markup.El("p", markup.Text("No changes are needed.")), widget.ButtonLink("Back", p.back))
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
	if err := sealed.Seal(sessionOf(v.Context()).secret, fields, p.secrets); err != nil {
		return problem("Cannot encrypt the secret fields of the form: " + err.Error())
	}
	var again markup.Parts
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		for _, value := range fields[name] {
			again = append(again, widget.Hidden(name, value))
		}
	}
	kind := "primary"
	if p.destructive {
		kind = "destructive"
	}
	confirm := markup.El("button", markup.Class(kind), markup.Text(p.button))
	return append(parts, v.postForm(v.URL.EscapedPath(), markup.Class("confirm"), again, confirm, widget.ButtonLink("Cancel", p.back)))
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

// form returns a form that previews and applies an action. In a read-only console it returns nothing.
func (v *pageRequest) form(path, button string, fields ...markup.Part) markup.Part {
	return v.postForm(path, markup.Parts(fields), markup.El("button", markup.Class("primary"), markup.Text(button)))
}

// dangerForm is like form, for an action that loses data or access.
func (v *pageRequest) dangerForm(path, button string, fields ...markup.Part) markup.Part {
	return v.postForm(path, markup.Parts(fields), markup.El("button", markup.Class("danger"), markup.Text(button)))
}

// postForm is like form, but parts include the buttons and any attributes of the form.
func (v *pageRequest) postForm(path string, parts ...markup.Part) markup.Part {
	if !v.options.AllowChanges {
		return markup.Parts{}
	}
	return markup.El("form", markup.A("method", "post"), markup.Local("action", path), widget.Hidden("form", sessionOf(v.Context()).formToken()),
		markup.Parts(parts))
}

// posted returns a form field. For browsers, which always submit line endings as \r\n, it converts them to \n.
func (v *pageRequest) posted(name string) string {
	if isAPIRequest(v.Request) {
		return v.PostForm.Get(name)
	}
	return strings.ReplaceAll(v.PostForm.Get(name), "\r\n", "\n")
}
