package configform

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The prefixes of a form's field names. The checkbox remove.NAME removes the override of a sensitive config, because its input is always empty.
const inputPrefix, wasPrefix, removePrefix = "config.", "was.", "remove."

// hiddenValue stands for the value of a sensitive config.
const hiddenValue = "(hidden)"

// Submission is the edits that a user made in a form. The zero Submission is a form that has not been submitted.
type Submission struct {
	// Set and Remove are the overrides to change. They omit the edits that are invalid or already in effect.
	Set    map[string]string
	Remove []string
	// Overtaken lists the configs in Set and Remove that have also changed on the cluster since the form was rendered.
	Overtaken []string

	form     Form
	edited   map[string]edit
	problems map[string]string
}

// edit is the text of an input before and after the user changed it.
type edit struct {
	was, input string
	remove     bool
}

// Names returns the configs that have an input in a submitted form.
func Names(posted url.Values) (names []string) {
	for _, key := range slices.Sorted(maps.Keys(posted)) {
		if name, ok := strings.CutPrefix(key, inputPrefix); ok {
			names = append(names, name)
		} else if name, ok := strings.CutPrefix(key, removePrefix); ok && !posted.Has(inputPrefix+name) {
			names = append(names, name)
		}
	}
	return names
}

// Read compares a submitted form with the texts that it was rendered with. An input without a was.NAME field, as API clients send it, is always an edit.
func (form Form) Read(posted url.Values) *Submission {
	s := &Submission{Set: map[string]string{}, form: form, edited: map[string]edit{}, problems: map[string]string{}}
	for _, name := range Names(posted) {
		e := edit{was: posted.Get(wasPrefix + name), input: posted.Get(inputPrefix + name), remove: posted.Get(removePrefix+name) != ""}
		known := posted.Has(wasPrefix + name)
		if known && e.input == e.was && !e.remove {
			continue
		}
		i := form.index(name)
		if i < 0 {
			s.problems[name] = "unknown config"
			continue
		}
		f := &form[i]
		if f.Sensitive && e.input == "" && !e.remove {
			continue
		}
		s.edited[name] = e
		changed, err := s.apply(f, e)
		if err != nil {
			s.problems[name] = err.Error()
		} else if changed && known && !f.Sensitive && e.was != f.text() {
			s.Overtaken = append(s.Overtaken, name)
		}
	}
	return s
}

// Replace returns the edits that make configs the only overrides. The values are not parsed. A sensitive override is kept if its value is empty.
func (form Form) Replace(configs map[string]string) *Submission {
	s := &Submission{Set: maps.Clone(configs), form: slices.Clone(form)}
	for i := range form {
		f := &form[i]
		switch value, listed := configs[f.Name]; {
		case !f.Overridden:
		case !listed:
			s.Remove = append(s.Remove, f.Name)
		case f.Value == nil && value == "", f.Value != nil && *f.Value == value:
			delete(s.Set, f.Name)
		}
	}
	for name := range s.Set {
		if form.index(name) < 0 { // The cluster accepts some configs that it does not list.
			s.form = append(s.form, Field{Name: name})
		}
	}
	s.form = s.form.sorted()
	return s
}

// apply adds an edit to Set or Remove, and reports whether it changes the resource.
func (s *Submission) apply(f *Field, e edit) (changed bool, err error) {
	switch {
	case f.Sensitive && e.remove && e.input != "":
		return false, errors.New("either enter a new value or remove the override")
	case f.Sensitive && !e.remove:
		s.Set[f.Name] = e.input
		return true, nil
	case e.remove, strings.TrimSpace(e.input) == "":
		if f.Overridden {
			s.Remove = append(s.Remove, f.Name)
		}
		return f.Overridden, nil
	}
	value, err := f.parse(strings.TrimSpace(e.input))
	if err != nil || f.Overridden && f.Value != nil && *f.Value == value {
		return false, err
	}
	s.Set[f.Name] = value
	return true, nil
}

// Secrets returns the form fields that hold the new values of sensitive configs.
func (s *Submission) Secrets() (fields []string) {
	for i := range s.form {
		if _, set := s.Set[s.form[i].Name]; set && s.form[i].Sensitive {
			fields = append(fields, inputPrefix+s.form[i].Name)
		}
	}
	return fields
}

// Err returns the problems of all inputs, or nil if there are none.
func (s *Submission) Err() error {
	var all []error
	for _, name := range slices.Sorted(maps.Keys(s.problems)) {
		all = append(all, fmt.Errorf("invalid %s: %s", name, s.problems[name]))
	}
	return errors.Join(all...)
}

// Reject records the reason for which the cluster rejected the edits, and returns it without any sensitive value. The reason is shown next to the
// edited inputs that it names.
func (s *Submission) Reject(reason string) string {
	for _, field := range s.Secrets() {
		reason = strings.ReplaceAll(reason, s.Set[strings.TrimPrefix(field, inputPrefix)], hiddenValue)
	}
	words := strings.FieldsFunc(reason, func(r rune) bool { return strings.ContainsRune(" :,=()[]'\"`", r) })
	for _, word := range words {
		name := strings.TrimSuffix(word, ".")
		if _, edited := s.edited[name]; edited {
			s.problems[name] = reason
		}
	}
	return reason
}

// Change is the override of a config before and after an edit. Before or After is nil if there is no override.
type Change struct {
	Name          string
	Before, After *string
}

// Changes returns the effect of Set and Remove, sorted by name and without sensitive values. If inherited is set, an absent override is shown
// as the value that is inherited instead.
func (s *Submission) Changes(inherited bool) (all []Change) {
	for i := range s.form {
		f := &s.form[i]
		c := Change{Name: f.Name}
		if value, set := s.Set[f.Name]; set {
			c.After = &value
		} else if !slices.Contains(s.Remove, f.Name) {
			continue
		}
		if f.Overridden {
			c.Before = f.Value
		}
		switch {
		case f.Sensitive:
			if f.Overridden {
				c.Before = new(hiddenValue)
			}
			if c.After != nil {
				c.After = new("(new value, hidden)")
			}
		case inherited:
			c.Before, c.After = f.orInherited(c.Before), f.orInherited(c.After)
		}
		all = append(all, c)
	}
	return all
}

// orInherited returns an override or, if there is none, a description of the inherited value.
func (f *Field) orInherited(override *string) *string {
	if override == nil && f.Inherited != nil {
		return new(f.Readable(f.Inherited) + " (inherited)")
	}
	return override
}

// text returns the override as the text of an input. parse is its inverse.
func (f *Field) text() string {
	if !f.Overridden || f.Value == nil {
		return ""
	}
	// An empty input means no override, and browsers alter line breaks and invalid characters, so such values are written as quoted strings.
	value := *f.Value
	if value == "" || value != strings.TrimSpace(value) || value[0] == '"' || strings.ContainsFunc(value, needsEscape) {
		return strconv.Quote(value)
	}
	return f.measure().format(value)
}

func needsEscape(r rune) bool { return r == '\uFFFD' || !strconv.IsPrint(r) }

// integerBits maps the integer types to their sizes.
var integerBits = map[kmsg.ConfigType]int{kmsg.ConfigTypeShort: 16, kmsg.ConfigTypeInt: 32, kmsg.ConfigTypeLong: 64}

func (f *Field) numeric() bool { return integerBits[f.Type] > 0 || f.Type == kmsg.ConfigTypeDouble }

func (f *Field) measure() measure {
	if !f.numeric() {
		return measure{}
	}
	return measureOf(f.Name)
}

// parse converts the text of an input to a value of the config's type. The cluster checks the range, which depends on its version.
func (f *Field) parse(text string) (value string, err error) {
	if !f.numeric() {
		if unquoted, err := strconv.Unquote(text); err == nil && text[0] == '"' {
			return unquoted, nil
		}
		return text, nil
	}
	number, notNumber := strconv.ParseFloat(text, 64)
	if m := f.measure(); notNumber != nil && m.scale != nil {
		if text, err = m.parse(text); err != nil {
			return "", err
		}
		number, notNumber = strconv.ParseFloat(text, 64)
	}
	bits := integerBits[f.Type]
	if bits == 0 {
		if notNumber != nil || math.IsNaN(number) || math.IsInf(number, 0) {
			return "", errors.New("must be a number")
		}
		return text, nil
	}
	n, err := strconv.ParseInt(text, 10, bits)
	switch {
	case errors.Is(err, strconv.ErrRange):
		return "", fmt.Errorf("must be between %d and %d", int64(-1)<<(bits-1), ^(int64(-1) << (bits - 1)))
	case err != nil:
		return "", errors.New("must be a whole number")
	}
	return strconv.FormatInt(n, 10), nil
}
