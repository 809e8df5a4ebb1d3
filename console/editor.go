package console

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"kvorum/console/configform"
	"kvorum/console/markup"
	"kvorum/console/widget"
)

// editorAssets lists the assets of the pages with an editor.
var editorAssets = []string{"configs.css", "configs.js"}

// editor renders a form that fills a page, with a button that previews the action at path, and a Cancel link to back.
func (v *pageRequest) editor(path, button, back string, parts ...markup.Part) markup.Part {
	if !v.options.AllowChanges {
		return widget.Empty("This console is read-only.", widget.ButtonLink("Back", back))
	}
	return v.postForm(path, markup.Class("editor"), markup.Parts(parts),
		markup.El("div", markup.Class("submit"), markup.El("button", markup.Class("primary"), markup.Text(button)), widget.ButtonLink("Cancel", back)))
}

// editLink renders a link to an editor. In a read-only console it returns nil.
func (v *pageRequest) editLink(class, text, address string) markup.Part {
	if !v.options.AllowChanges {
		return nil
	}
	return markup.El("a", markup.Class(class), markup.Local("href", address), markup.Text(text))
}

// inputError is an invalid value in the named field of a form.
type inputError struct {
	field string
	error
}

func (e inputError) Unwrap() error { return e.error }

// invalidInput returns the error for an invalid value in a field.
func invalidInput(field string, err error) error { return inputError{field, badRequestError{err}} }

// inputs renders the labeled inputs of an editor.
type inputs struct {
	values url.Values
	// err is the error of the submitted form. If it is an inputError, it is shown next to that input.
	err error
}

func (in inputs) problem(name string) string {
	if e, ok := errors.AsType[inputError](in.err); ok && e.field == name {
		return e.Error()
	}
	return ""
}

func (in inputs) labeled(label, name, help string, control *markup.Element) markup.Part {
	return markup.El("div", markup.El("label", markup.Text(label), control), configform.Problem(name, in.problem(name)), markup.El("small", widget.Prose(help)))
}

func (in inputs) attributes(name string) markup.Part {
	return markup.Parts{markup.A("name", name), configform.Invalid(name, in.problem(name))}
}

func (in inputs) text(label, name, hint, help string) markup.Part {
	return in.labeled(label, name, help, markup.El("input", in.attributes(name), markup.A("value", in.values.Get(name)), markup.A("placeholder", hint),
		markup.A("autocomplete", "off"), markup.A("spellcheck", "false")))
}

// password renders an input that is never prefilled.
func (in inputs) password(label, name, help string) markup.Part {
	return in.labeled(label, name, help, markup.El("input", in.attributes(name), markup.A("type", "password"), markup.A("autocomplete", "new-password")))
}

// choice renders a drop-down list of Kafka constants.
func (in inputs) choice(label, name, help string, constants ...string) markup.Part {
	var options markup.Parts
	for _, c := range constants {
		options = append(options, markup.El("option", markup.A("value", c), flagIf("selected", c == in.values.Get(name)), markup.Text(displayName(c))))
	}
	return in.labeled(label, name, help, markup.El("select", in.attributes(name), options))
}

// checkboxes renders a group in which several values can be selected.
func (in inputs) checkboxes(legend, name string, values ...string) markup.Part {
	group := markup.Parts{markup.El("legend", markup.Text(legend))}
	for _, value := range values {
		group = append(group, markup.El("label", markup.Class("tick"), markup.El("input", markup.A("type", "checkbox"), in.attributes(name),
			markup.A("value", value), flagIf("checked", slices.Contains(in.values[name], value))), markup.Text(value)))
	}
	return markup.Parts{markup.El("fieldset", group), configform.Problem(name, in.problem(name))}
}

// inputGrid lays out inputs side by side.
func inputGrid(parts ...markup.Part) markup.Part {
	return markup.El("div", markup.Class("fields"), markup.Parts(parts))
}

// flagIf returns a boolean attribute, or nil if it is not set.
func flagIf(name string, set bool) markup.Part {
	if !set {
		return nil
	}
	return markup.A(name, "")
}

// postedValues returns all form fields, converted as posted does.
func (v *pageRequest) postedValues() url.Values {
	values := url.Values{}
	for name := range v.PostForm {
		values.Set(name, v.posted(name))
	}
	return values
}

// redisplay makes the response to an invalid submission show the form again. It returns an error that the user cannot correct in the form unchanged.
func redisplay(err error, title string, form markup.Part) error {
	if statusOf(err) != http.StatusBadRequest {
		return err
	}
	return formError{error: err, title: title, form: form, assets: editorAssets}
}

// invalidEdits returns the error for the inputs that could not be parsed, or nil.
func invalidEdits(edits *configform.Submission) error {
	if err := edits.Err(); err != nil {
		return badRequestError{err}
	}
	return nil
}

// rejectEdits attributes the cluster's rejection to the edited inputs. The cluster's message can quote a value, so the result omits sensitive ones.
func rejectEdits(edits *configform.Submission, err error) error {
	if err == nil || statusOf(err) != http.StatusBadRequest {
		return err
	}
	return badRequestError{errors.New(edits.Reject(err.Error()))}
}

// addEdits adds the edits of a config form to a plan.
func (p *plan) addEdits(v *pageRequest, edits *configform.Submission) {
	for _, c := range edits.Changes(!isAPIRequest(v.Request)) {
		p.Steps = append(p.Steps, step{What: c.Name, Before: c.Before, After: c.After})
	}
	p.secrets = append(p.secrets, edits.Secrets()...)
	if risks := edits.Risks(); len(risks) > 0 {
		p.Warnings, p.destructive = append(p.Warnings, risks...), true
	}
	if len(edits.Overtaken) > 0 {
		p.Warnings = append(p.Warnings, "Another client changed "+strings.Join(edits.Overtaken, ", ")+" after you opened the form. Your value replaces that change.")
	}
}

// awaitApplied returns the error of a change. After a successful change it first waits for the brokers to apply it, so that the next page shows it.
func (v *pageRequest) awaitApplied(err error) error {
	if err == nil {
		ctx, cancel := context.WithTimeout(v.ctx, appliedWait)
		defer cancel()
		_, _ = v.cluster.AwaitApplied(ctx) // The change is committed even if a broker is slow to apply it.
	}
	return err
}

// appliedWait limits how long a hung broker can delay the response to a change.
const appliedWait = 2 * time.Second

// listToolbar renders the filter of a list and the link that adds an entry.
func listToolbar(v *pageRequest, create, address string) markup.Part {
	return markup.El("div", markup.Class("toolbar"), nameFilter(v), markup.El("div", markup.Class("actions"), v.editLink("button primary", create, address)))
}

// editableTable is like listTable, with a last column for the buttons that actions returns, unless the console is read-only.
func editableTable[T any](v *pageRequest, r rows[*T], caption, empty string, columns []widget.Column, cells func(*T) []markup.Part,
	actions func(*T) markup.Part,
) markup.Part {
	if !v.options.AllowChanges {
		return listTable(v, r, caption, empty, columns, cells)
	}
	return listTable(v, r, caption, empty, append(columns, widget.Column{Name: "Actions", Number: true, Unsorted: true}),
		func(item *T) []markup.Part { return append(cells(item), actions(item)) })
}

// rowActions renders the link that edits a row and the button that previews its deletion.
func (v *pageRequest) rowActions(edit, editAddress, deletePath string, fields ...markup.Part) markup.Part {
	return markup.El("div", markup.Class("row-actions"), widget.ButtonLink(edit, editAddress), v.dangerForm(deletePath, "Delete", fields...))
}

// pointersTo returns a pointer to each item, for orders.page.
func pointersTo[T any](items []T) []*T {
	pointers := make([]*T, len(items))
	for i := range items {
		pointers[i] = &items[i]
	}
	return pointers
}

// byText returns the comparison that sorts by a text.
func byText[T any](text func(*T) string) func(a, b *T) int {
	return func(a, b *T) int { return strings.Compare(text(a), text(b)) }
}
