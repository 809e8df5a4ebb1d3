package configform

import (
	"html"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/console/markup"
	"kvorum/console/widget"
)

// SourceNames maps config sources to their labels.
var SourceNames = map[kmsg.ConfigSource]string{
	kmsg.ConfigSourceDynamicTopicConfig:         "topic override",
	kmsg.ConfigSourceDynamicBrokerConfig:        "broker override",
	kmsg.ConfigSourceDynamicDefaultBrokerConfig: "cluster default",
	kmsg.ConfigSourceStaticBrokerConfig:         "server.properties",
	kmsg.ConfigSourceDefaultConfig:              "Kafka default",
}

// SourceName returns the label of the source that sets the effective value, or "" if it is unknown.
func (f *Field) SourceName() string { return SourceNames[f.Source] }

// Readable formats one of the field's values for display. The result may be rounded.
func (f *Field) Readable(value *string) string {
	switch {
	case f.Sensitive && f.Source != kmsg.ConfigSourceDefaultConfig && f.Source != kmsg.ConfigSourceUnknown:
		return hiddenValue
	case value == nil:
		return "not set"
	case *value == "":
		return "(empty)"
	}
	return widget.ConfigValue(f.Name, *value)
}

// documentationTag matches the HTML tags in Apache Kafka's config documentation. Other text in angle brackets is a placeholder, such as <name>.
var documentationTag = regexp.MustCompile(`(?i)</?(a|b|br|code|em|i|li|ol|p|pre|strong|ul)(\s[^<>]*)?/?>`)

func plainText(documentation string) string {
	text := documentationTag.ReplaceAllStringFunc(documentation, func(tag string) string {
		if name := strings.ToLower(documentationTag.FindStringSubmatch(tag)[1]); name == "p" || name == "br" || name == "li" {
			return " "
		}
		return ""
	})
	return strings.Join(strings.Fields(html.UnescapeString(text)), " ")
}

// Render renders the inputs of the form, with the edits and problems of s. The overridden, edited and featured configs come first, and the others are in
// a collapsed section. If featured is nil, no config is collapsed.
func (form Form) Render(s *Submission, featured []string) markup.Part {
	var first, others markup.Parts
	for i := range form {
		f := &form[i]
		_, edited := s.edited[f.Name]
		if featured == nil || f.Overridden || edited || slices.Contains(featured, f.Name) {
			first = append(first, f.render(s))
		} else {
			others = append(others, f.render(s))
		}
	}
	if len(others) == 0 {
		return markup.El("div", markup.Class("configs"), first)
	}
	// configs.js shows the filter, which does nothing without a script. It has no name, so it is not submitted.
	filter := markup.El("label", markup.Class("config-filter"), markup.A("hidden", ""), markup.Text("Find a config"),
		markup.El("input", markup.A("type", "search"), markup.A("placeholder", "Name or description")))
	return markup.El("div", markup.Class("configs"), filter, first, widget.Collapsible(widget.Grouped(len(others)).String()+" more configs", others))
}

func (f *Field) render(s *Submission) markup.Part {
	e, edited := s.edited[f.Name]
	if !edited {
		e = edit{was: f.text(), input: f.text()}
	}
	problem := s.problems[f.Name]
	if problem == "" && f.Sensitive && e.input != "" {
		problem = "enter the new value again, because the form does not retain secrets"
	}
	var badge markup.Part
	if f.Overridden {
		badge = widget.Badge("lead", "override")
	}
	id := inputPrefix + f.Name
	attributes := markup.Parts{markup.A("id", id), markup.A("name", id), Invalid(id, problem)}
	return markup.El("div", markup.Class("config"),
		markup.El("div", markup.El("label", markup.A("for", id), markup.Text(f.Name)), badge, markup.El("p", widget.Prose(f.Description))),
		markup.El("div", f.input(attributes, e), Problem(id, problem), markup.El("small", markup.Text(f.summary()))))
}

// Invalid returns the attributes that mark an input as invalid and link it to its Problem. It returns nil if problem is empty.
func Invalid(name, problem string) markup.Part {
	if problem == "" {
		return nil
	}
	return markup.Parts{markup.A("aria-invalid", "true"), markup.A("aria-describedby", "problem."+name), markup.A("autofocus", "")}
}

// Problem renders the message that belongs below an invalid input. It returns nil if problem is empty.
func Problem(name, problem string) markup.Part {
	if problem == "" {
		return nil
	}
	first := []rune(problem)[0]
	sentence := strings.ToUpper(string(first)) + strings.TrimSuffix(strings.TrimPrefix(problem, string(first)), ".") + "."
	return markup.El("span", markup.Class("field-problem"), markup.A("id", "problem."+name), markup.Text(sentence))
}

func (f *Field) input(attributes markup.Part, e edit) markup.Part {
	if f.Sensitive {
		return f.secretInput(attributes, e)
	}
	inherited, was := "Not set", widget.Hidden(wasPrefix+f.Name, e.was)
	if f.Inherited != nil {
		inherited = "Inherit: " + f.Readable(f.Inherited)
	} else if f.Default != nil {
		inherited = "Inherit from the cluster"
	}
	if f.Choices == nil {
		return markup.Parts{markup.El("input", attributes, markup.A("value", e.input), markup.A("placeholder", inherited), markup.A("autocomplete", "off"),
			markup.A("spellcheck", "false")), was}
	}
	choices := append([]string{""}, f.Choices...)
	if !slices.Contains(choices, e.input) { // The cluster may accept values that the registry does not know.
		choices = append(choices, e.input)
	}
	var options markup.Parts
	for _, choice := range choices {
		label, selected := choice, markup.Part(nil)
		if choice == "" {
			label = inherited
		}
		if choice == e.input {
			selected = markup.A("selected", "")
		}
		options = append(options, markup.El("option", markup.A("value", choice), selected, markup.Text(label)))
	}
	return markup.Parts{markup.El("select", attributes, markup.A("autocomplete", "off"), options), was}
}

// secretInput renders an input that is always empty. PEM keys and certificates need several lines, which a password input does not allow.
func (f *Field) secretInput(attributes markup.Part, e edit) markup.Part {
	attributes = markup.Parts{attributes, markup.A("placeholder", "Leave empty to keep the value"), markup.A("spellcheck", "false")}
	input := markup.El("input", markup.A("type", "password"), markup.A("autocomplete", "new-password"), attributes)
	if strings.HasSuffix(f.Name, "ssl.keystore.key") || strings.Contains(f.Name, "store.certificate") {
		input = markup.El("textarea", markup.A("rows", "2"), markup.A("autocomplete", "off"), attributes)
	}
	if !f.Overridden {
		return input
	}
	var checked markup.Part
	if e.remove {
		checked = markup.A("checked", "")
	}
	return markup.Parts{input, markup.El("label", markup.Class("tick"),
		markup.El("input", markup.A("type", "checkbox"), markup.A("name", removePrefix+f.Name), markup.A("value", "1"), checked), markup.Text("Remove the override"))}
}

// summary returns the line below an input: the effective value, the default, and the accepted format.
func (f *Field) summary() string {
	var parts []string
	if source := f.SourceName(); f.Value == nil && f.Inherited != nil {
		parts = append(parts, "Effective: "+f.Readable(f.Inherited)+" (from an equivalent config).")
	} else if source != "" {
		parts = append(parts, "Effective: "+f.Readable(f.Value)+" ("+source+").")
	}
	if f.Default != nil && f.Source != kmsg.ConfigSourceDefaultConfig {
		parts = append(parts, "Kafka default: "+f.Readable(f.Default)+".")
	}
	if m := f.measure(); m.scale != nil {
		parts = append(parts, "Enter "+m.name+" or "+m.scale.examples+".")
	} else if f.Type == kmsg.ConfigTypeList && f.Choices == nil {
		parts = append(parts, `Separate entries with commas. "" is an empty list.`)
	}
	return strings.Join(parts, " ")
}
