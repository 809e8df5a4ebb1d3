package declared

import (
	"math"
	"regexp"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// text is a scalar to the letter: a topic 2024_01 is no number.
func (r *reader) text(n *yaml.Node, what string) string {
	for _, name := range r.emptyVariables(followed(n).Value) {
		r.gap(n, ScopeAll, "the variable %s in %s is empty: set the variable, or remove it from the file", name, what)
	}
	return r.scalar(n, what, func(n *yaml.Node) string { return n.Value })
}

// value is a scalar as Kafka reads it (written).
func (r *reader) value(n *yaml.Node, what string) string {
	// An empty variable would turn retention.ms: ${SECONDS}000 into 0.
	for _, name := range r.emptyVariables(followed(n).Value) {
		r.wrong(n, "the variable %s in %s is empty: set the variable", name, what)
	}
	return r.scalar(n, what, written)
}

// emptyVariables returns the variables in a text that are set to the empty string.
func (r *reader) emptyVariables(text string) (names []string) {
	if r.lookup == nil {
		return nil
	}
	for _, reference := range variables.FindAllString(text, -1) {
		name := strings.Trim(reference, "${}")
		if value, set := r.lookup(name); set && value == "" {
			names = append(names, name)
		}
	}
	return names
}

func (r *reader) scalar(n *yaml.Node, what string, read func(*yaml.Node) string) string {
	if n = followed(n); n.Kind != yaml.ScalarNode || isNull(n) {
		r.wrong(n, "%s has no value of its own: write it behind the colon", what)
		return ""
	}
	if r.lookup != nil {
		return r.expanded(n, read(n))
	}
	return read(n)
}

// required is like text, for a field where an empty value would silently select something else.
func (r *reader) required(n *yaml.Node, what string) string {
	if n = followed(n); isNull(n) || n.Kind == yaml.ScalarNode && n.Value == "" {
		r.wrong(n, "%s is empty: set a value, or remove the field", what)
		return ""
	}
	return r.text(n, what)
}

// textOrNone is like text, and "" where there is no value.
func (r *reader) textOrNone(n *yaml.Node, what string) string {
	if isNull(n) {
		return ""
	}
	return r.text(n, what)
}

var variables = regexp.MustCompile(`\$(?:\{\w+\}|\w+)`)

// expanded is a text of a node with the values of the variables that it names.
func (r *reader) expanded(n *yaml.Node, text string) string {
	return variables.ReplaceAllStringFunc(text, func(name string) string {
		value, set := r.lookup(strings.Trim(name, "${}"))
		if !set {
			r.wrong(n, "there is no variable %s", strings.Trim(name, "${}"))
		}
		return value
	})
}

// written is a scalar as Kafka reads it. Programs that write YAML make 1.073741824e+09 of large
// numbers, and people 1_000_000 and True.
func written(n *yaml.Node) string {
	text := strings.TrimSpace(n.Value)
	switch n.ShortTag() {
	case "!!int":
		if strings.ContainsAny(text, "_xXoObB") {
			var number int64
			if n.Decode(&number) == nil {
				return strconv.FormatInt(number, 10)
			}
		}
		return strings.TrimPrefix(text, "+")
	case "!!float":
		number, err := strconv.ParseFloat(strings.ReplaceAll(text, "_", ""), 64)
		if err == nil && strings.ContainsAny(text, "eE_") && number == math.Trunc(number) && math.Abs(number) < 1<<53 {
			return strconv.FormatFloat(number, 'f', -1, 64)
		}
		return text
	case "!!bool":
		return strings.ToLower(text)
	}
	return n.Value
}

// number reads a whole one from least on.
func (r *reader) number(n *yaml.Node, what string, least int) int {
	text := r.value(n, what)
	if text == "" {
		return 0
	}
	number, err := strconv.ParseInt(strings.TrimSpace(text), 10, 32)
	if err != nil || int(number) < least {
		r.wrong(n, "%s is %q: write a whole number from %d on", what, text, least)
		return 0
	}
	return int(number)
}

// yes reads true or false.
func (r *reader) yes(n *yaml.Node, what string) bool {
	switch text := strings.ToLower(r.text(n, what)); text {
	case "true", "yes", "on":
		return true
	case "false", "no", "off", "":
	default:
		r.wrong(n, "%s is %q: write true or false", what, text)
	}
	return false
}
