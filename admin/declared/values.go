package declared

import (
	"math"
	"regexp"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// text returns a scalar verbatim, so that a topic named 2024_01 is not read as a number.
func (r *reader) text(n *yaml.Node, what string) string {
	for _, name := range r.emptyVariables(resolveAlias(n).Value) {
		r.gap(n, ScopeAll, "the variable %s in %s is empty: set the variable, or remove it from the file", name, what)
	}
	return r.scalar(n, what, func(n *yaml.Node) string { return n.Value })
}

// value returns a scalar in the form that Kafka expects (see kafkaValue).
func (r *reader) value(n *yaml.Node, what string) string {
	// An empty variable would turn retention.ms: ${SECONDS}000 into 0.
	for _, name := range r.emptyVariables(resolveAlias(n).Value) {
		r.errorf(n, "the variable %s in %s is empty: set the variable", name, what)
	}
	if text := resolveAlias(n).Value; r.inKubernetes && helmFloat.MatchString(text) {
		return kafkaValue(&yaml.Node{Kind: yaml.ScalarNode, Tag: "!!float", Value: text})
	}
	return r.scalar(n, what, kafkaValue)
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
	if n = resolveAlias(n); n.Kind != yaml.ScalarNode || isNull(n) {
		r.errorf(n, "%s requires a single value after the colon", what)
		return ""
	}
	if r.lookup != nil {
		return r.expandVariables(n, read(n))
	}
	return read(n)
}

// required is like text, for a field where an empty value would silently select something else.
func (r *reader) required(n *yaml.Node, what string) string {
	if n = resolveAlias(n); isNull(n) || n.Kind == yaml.ScalarNode && n.Value == "" {
		r.errorf(n, "%s is empty: set a value, or remove the field", what)
		return ""
	}
	return r.text(n, what)
}

// textOrNone is like text, but returns "" for a null value.
func (r *reader) textOrNone(n *yaml.Node, what string) string {
	if isNull(n) {
		return ""
	}
	return r.text(n, what)
}

var variables = regexp.MustCompile(`\$(?:\{\w+\}|\w+)`)

// expandVariables replaces the variable references in text, which comes from node n, with their values.
func (r *reader) expandVariables(n *yaml.Node, text string) string {
	return variables.ReplaceAllStringFunc(text, func(name string) string {
		value, set := r.lookup(strings.Trim(name, "${}"))
		if !set {
			r.errorf(n, "the variable %s is not set", strings.Trim(name, "${}"))
		}
		return value
	})
}

// kafkaValue converts a scalar to the form that Kafka expects. YAML generators write large numbers as 1.073741824e+09, and users write 1_000_000 and
// True.
func kafkaValue(n *yaml.Node) string {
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

// number reads an integer that is at least minimum.
func (r *reader) number(n *yaml.Node, what string, minimum int) int {
	text := r.value(n, what)
	if text == "" {
		return 0
	}
	number, err := strconv.ParseInt(strings.TrimSpace(text), 10, 32)
	if err != nil || int(number) < minimum {
		r.errorf(n, "invalid %s %q: must be an integer of at least %d", what, text, minimum)
		return 0
	}
	return int(number)
}

// boolean reads a boolean.
func (r *reader) boolean(n *yaml.Node, what string) bool {
	switch text := strings.ToLower(r.text(n, what)); text {
	case "true", "yes", "on":
		return true
	case "false", "no", "off", "":
	default:
		r.errorf(n, "invalid %s %q: must be true or false", what, text)
	}
	return false
}
