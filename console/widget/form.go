package widget

import (
	"net/url"

	"kvorum/console/markup"
)

// Field renders a filter input, prefilled from the query.
func Field(query url.Values, label, name, hint string) markup.Part {
	return markup.El("label", markup.Text(label), markup.El("input", markup.A("name", name), markup.A("value", query.Get(name)),
		markup.A("placeholder", hint)))
}

// Checkbox renders a filter checkbox.
func Checkbox(query url.Values, label, name string) markup.Part {
	var checked markup.Part
	if query.Get(name) != "" {
		checked = markup.A("checked", "")
	}
	return markup.El("label", markup.Class("tick"), markup.El("input", markup.A("type", "checkbox"), markup.A("name", name), markup.A("value", "1"), checked),
		markup.Text(label))
}

// Input renders a text input for an action form.
func Input(label, name, value, hint string) markup.Part {
	return markup.El("label", markup.Text(label), markup.El("input", markup.A("name", name), markup.A("value", value), markup.A("placeholder", hint)))
}

// Textarea renders a multi-line input.
func Textarea(label, name, value, hint string) markup.Part {
	return markup.El("label", markup.Class("wide"), markup.Text(label),
		markup.El("textarea", markup.A("name", name), markup.A("rows", "4"), markup.A("placeholder", hint), markup.Text(value)))
}

// Select renders a drop-down list in which value is selected.
func Select(label, name, value string, options ...string) markup.Part {
	var list markup.Parts
	for _, option := range options {
		var selected markup.Part
		if option == value {
			selected = markup.A("selected", "")
		}
		list = append(list, markup.El("option", markup.A("value", option), selected, markup.Text(option)))
	}
	return markup.El("label", markup.Text(label), markup.El("select", markup.A("name", name), list))
}

// Hidden renders a field that a form submits without showing it.
func Hidden(name, value string) markup.Part {
	return markup.El("input", markup.A("type", "hidden"), markup.A("name", name), markup.A("value", value))
}

// ButtonLink renders a link that looks like a secondary button. address is a URL built by the program.
func ButtonLink(text, address string) markup.Part {
	return markup.El("a", markup.Class("button"), markup.Local("href", address), markup.Text(text))
}
