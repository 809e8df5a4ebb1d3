package web

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"kvorum/admin/cluster"
	"kvorum/console/configform"
	"kvorum/console/markup"
	"kvorum/console/widget"
)

// EditorAssets lists the assets of the pages with an editor.
var EditorAssets = []string{"configs.css", "configs.js"}

// Editor renders a form that fills a page, with a button that previews the action at path, and a Cancel link to back.
func (v *Request) Editor(path, button, back string, parts ...markup.Part) markup.Part {
	if !v.AllowChanges {
		return widget.Empty("This console is read-only.", widget.ButtonLink("Back", back))
	}
	return v.CustomForm(path, markup.Class("editor"), markup.Parts(parts),
		markup.El("div", markup.Class("submit"), markup.El("button", markup.Class("primary"), markup.Text(button)), widget.ButtonLink("Cancel", back)))
}

// EditLink renders a link to an editor. In a read-only console it returns nil.
func (v *Request) EditLink(class, text, address string) markup.Part {
	if !v.AllowChanges {
		return nil
	}
	return markup.El("a", markup.Class(class), markup.Local("href", address), markup.Text(text))
}

// InputError is an invalid value in the named field of a form.
type InputError struct {
	Field string
	Err   error
}

// Error implements error.
func (e InputError) Error() string { return e.Err.Error() }

// Unwrap returns the error that determines the status.
func (e InputError) Unwrap() error { return e.Err }

// InvalidInput returns the error for an invalid value in a field.
func InvalidInput(field string, err error) error { return InputError{field, BadRequest(err)} }

// Inputs renders the labeled inputs of an editor.
type Inputs struct {
	Values url.Values
	// Err is the error of the submitted form. If it is an InputError, it is shown next to that input.
	Err error
}

func (in Inputs) problem(name string) string {
	if e, ok := errors.AsType[InputError](in.Err); ok && e.Field == name {
		return e.Error()
	}
	return ""
}

func (in Inputs) labeled(label, name, help string, control *markup.Element) markup.Part {
	return markup.El("div", markup.El("label", markup.Text(label), control), configform.Problem(name, in.problem(name)), markup.El("small", widget.Prose(help)))
}

func (in Inputs) attributes(name string) markup.Part {
	return markup.Parts{markup.A("name", name), configform.Invalid(name, in.problem(name))}
}

// Text renders a single-line input.
func (in Inputs) Text(label, name, hint, help string) markup.Part {
	return in.labeled(label, name, help, markup.El("input", in.attributes(name), markup.A("value", in.Values.Get(name)), markup.A("placeholder", hint),
		markup.A("autocomplete", "off"), markup.A("spellcheck", "false")))
}

// Password renders an input that is never prefilled.
func (in Inputs) Password(label, name, help string) markup.Part {
	return in.labeled(label, name, help, markup.El("input", in.attributes(name), markup.A("type", "password"), markup.A("autocomplete", "new-password")))
}

// Choice renders a drop-down list of Kafka constants.
func (in Inputs) Choice(label, name, help string, constants ...string) markup.Part {
	var options markup.Parts
	for _, c := range constants {
		options = append(options, markup.El("option", markup.A("value", c), flagIf("selected", c == in.Values.Get(name)), markup.Text(DisplayName(c))))
	}
	return in.labeled(label, name, help, markup.El("select", in.attributes(name), options))
}

// Checkboxes renders a group in which several values can be selected.
func (in Inputs) Checkboxes(legend, name string, values ...string) markup.Part {
	group := markup.Parts{markup.El("legend", markup.Text(legend))}
	for _, value := range values {
		group = append(group, markup.El("label", markup.Class("tick"), markup.El("input", markup.A("type", "checkbox"), in.attributes(name),
			markup.A("value", value), flagIf("checked", slices.Contains(in.Values[name], value))), markup.Text(value)))
	}
	return markup.Parts{markup.El("fieldset", group), configform.Problem(name, in.problem(name))}
}

// InputGrid lays out inputs side by side.
func InputGrid(parts ...markup.Part) markup.Part {
	return markup.El("div", markup.Class("fields"), markup.Parts(parts))
}

// flagIf returns a boolean attribute, or nil if it is not set.
func flagIf(name string, set bool) markup.Part {
	if !set {
		return nil
	}
	return markup.A(name, "")
}

// Redisplay makes the response to an invalid submission show the form again. It returns an error that the user cannot correct in the form unchanged.
func Redisplay(err error, title string, form markup.Part) error {
	if StatusOf(err) != http.StatusBadRequest {
		return err
	}
	return FormError{Err: err, Title: title, Form: form, Assets: EditorAssets}
}

// InvalidEdits returns the error for the inputs that could not be parsed, or nil.
func InvalidEdits(edits *configform.Submission) error {
	if err := edits.Err(); err != nil {
		return BadRequest(err)
	}
	return nil
}

// RejectEdits attributes the cluster's rejection to the edited inputs. The cluster's message can quote a value, so the result omits sensitive ones.
func RejectEdits(edits *configform.Submission, err error) error {
	if err == nil || StatusOf(err) != http.StatusBadRequest {
		return err
	}
	return BadRequest(errors.New(edits.Reject(err.Error())))
}

// AddEdits adds the edits of a config form to a plan.
func (p *Plan) AddEdits(v *Request, edits *configform.Submission) {
	for _, c := range edits.Changes(!IsAPIRequest(v.Request)) {
		p.Steps = append(p.Steps, Step{What: c.Name, Before: c.Before, After: c.After})
	}
	p.Secrets = append(p.Secrets, edits.Secrets()...)
	if risks := edits.Risks(); len(risks) > 0 {
		p.Warnings, p.Destructive = append(p.Warnings, risks...), true
	}
	if len(edits.Overtaken) > 0 {
		p.Warnings = append(p.Warnings, "Another client changed "+strings.Join(edits.Overtaken, ", ")+" after you opened the form. Your value replaces that change.")
	}
}

// AwaitApplied returns the error of a change. After a successful change it first waits for the brokers to apply it, so that the next page shows it.
func (v *Request) AwaitApplied(err error) error {
	if err == nil {
		ctx, cancel := context.WithTimeout(v.Ctx, appliedWait)
		defer cancel()
		_, _ = cluster.AwaitApplied(ctx, v.Cluster) // The change is committed even if a broker is slow to apply it.
	}
	return err
}

// AwaitRevoked is like AwaitApplied for a change that takes access away. It waits longer, and returns an error that names the brokers that may not have
// applied the change, because they still grant that access.
func (v *Request) AwaitRevoked(err error) error {
	if err != nil {
		return err
	}
	if behind, _ := cluster.AwaitApplied(v.Ctx, v.Cluster); len(behind) > 0 { // Without the permissions, only fenced brokers are known to be behind.
		return errors.New(cluster.DescribeBehind(behind))
	}
	return nil
}

// appliedWait limits how long a hung broker can delay the response to a change.
const appliedWait = 2 * time.Second

// ListToolbar renders the filter of a list and the link that adds an entry.
func ListToolbar(v *Request, create, address string) markup.Part {
	return markup.El("div", markup.Class("toolbar"), NameFilter(v), markup.El("div", markup.Class("actions"), v.EditLink("button primary", create, address)))
}

// EditableTable is like ListTable, with a last column for the buttons that actions returns, unless the console is read-only.
func EditableTable[T any](v *Request, r Rows[*T], caption, empty string, columns []widget.Column, cells func(*T) []markup.Part,
	actions func(*T) markup.Part,
) markup.Part {
	if !v.AllowChanges {
		return ListTable(v, r, caption, empty, columns, cells)
	}
	return ListTable(v, r, caption, empty, append(columns, widget.Column{Name: "Actions", Number: true, Unsorted: true}),
		func(item *T) []markup.Part { return append(cells(item), actions(item)) })
}

// RowActions renders the link that edits a row and the button that previews its deletion.
func (v *Request) RowActions(edit, editAddress, deletePath string, fields ...markup.Part) markup.Part {
	return markup.El("div", markup.Class("row-actions"), widget.ButtonLink(edit, editAddress), v.DangerForm(deletePath, "Delete", fields...))
}

// PointersTo returns a pointer to each item, for Orders.Page.
func PointersTo[T any](items []T) []*T {
	pointers := make([]*T, len(items))
	for i := range items {
		pointers[i] = &items[i]
	}
	return pointers
}

// ByText returns the comparison that sorts by a text.
func ByText[T any](text func(*T) string) func(a, b *T) int {
	return func(a, b *T) int { return strings.Compare(text(a), text(b)) }
}

// DisplayName converts a Kafka constant such as DESCRIBE_CONFIGS to "Describe configs".
func DisplayName(constant string) string {
	text := strings.ToLower(strings.ReplaceAll(constant, "_", " "))
	return strings.ToUpper(text[:1]) + text[1:]
}
