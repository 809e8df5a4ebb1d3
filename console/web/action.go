package web

import (
	"context"

	"kvorum/console/markup"
	"kvorum/console/widget"
)

// Action is a change that is requested by a POST to its path. Without a "plan" field, the response is a preview. If "plan" is the ID of that preview,
// the action is applied, unless the plan has changed in the meantime.
type Action struct {
	Path, Under string
	Plan        func(*Request) (*Plan, error)
	// Requires names the permission that the change needs. It is empty if the errors of the action name it.
	Requires string
}

// Plan describes what an action will do.
type Plan struct {
	ID    string `json:"plan"`
	Done  bool   `json:"done"`
	Steps []Step `json:"steps"`
	// Note describes effects that the steps do not show.
	Note string `json:"note,omitempty"`
	// Warnings describe risks that the user should consider before confirming.
	Warnings []string `json:"warnings,omitempty"`
	// Fields are form fields that the confirming request must send in addition to, or instead of, the original ones.
	Fields map[string]string `json:"fields,omitempty"`

	Title  string                      `json:"-"`
	Button string                      `json:"-"`
	Do     func(context.Context) error `json:"-"`
	Then   string                      `json:"-"` // page to redirect to; read after Do returns
	// Back is the page that Cancel returns to. The default is the navigation entry of the action.
	Back string `json:"-"`
	// Destructive specifies that the action loses data or access, and gives the confirming button a warning color.
	Destructive bool `json:"-"`
	// Secrets names the form fields that must not appear in a preview. They reach the confirming request encrypted.
	Secrets []string `json:"-"`
}

// Step is a change to one value. Before or After is nil if the value is absent.
type Step struct {
	What   string  `json:"what"`
	Before *string `json:"before"`
	After  *string `json:"after"`
}

// FormError is an error that a browser shows above the form that caused it, so that the user can correct the input. The wrapped error determines the
// status.
type FormError struct {
	Err    error
	Title  string
	Form   markup.Part
	Assets []string // as in Page
}

// Error implements error.
func (e FormError) Error() string { return e.Err.Error() }

// Unwrap returns the error that determines the status.
func (e FormError) Unwrap() error { return e.Err }

// ActionForm returns a form that previews and applies an action. In a read-only console it returns nothing.
func (v *Request) ActionForm(path, button string, fields ...markup.Part) markup.Part {
	return v.CustomForm(path, markup.Parts(fields), markup.El("button", markup.Class("primary"), markup.Text(button)))
}

// DangerForm is like ActionForm, for an action that loses data or access.
func (v *Request) DangerForm(path, button string, fields ...markup.Part) markup.Part {
	return v.CustomForm(path, markup.Parts(fields), markup.El("button", markup.Class("danger"), markup.Text(button)))
}

// CustomForm is like ActionForm, but parts include the buttons and any attributes of the form.
func (v *Request) CustomForm(path string, parts ...markup.Part) markup.Part {
	if !v.AllowChanges {
		return markup.Parts{}
	}
	return markup.El("form", markup.A("method", "post"), markup.Local("action", path), widget.Hidden("form", v.FormToken),
		markup.Parts(parts))
}
