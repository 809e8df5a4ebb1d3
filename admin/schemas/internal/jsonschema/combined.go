package jsonschema

import (
	"encoding/json"

	"kvorum/admin/schemas/internal/jsonvalue"
)

// combined applies allOf, anyOf, oneOf and not.
func (n *node) combined(v any) error {
	every, _ := n.keywords["allOf"].([]any)
	for _, schema := range every {
		if err := n.sub(schema, v, n.seen); err != nil {
			return err
		}
	}
	for _, key := range []string{"anyOf", "oneOf"} {
		some, ok := n.keywords[key].([]any)
		if !ok {
			continue
		}
		fit, best := 0, error(nil)
		for _, schema := range some {
			if err := n.sub(schema, v, n.seen); err != nil {
				best = jsonvalue.Deeper(best, err)
				continue
			}
			if fit++; key == "anyOf" && n.seen == nil {
				break
			}
		}
		if fit == 0 && best != nil {
			return best
		}
		if fit > 1 && key == "oneOf" {
			return jsonvalue.Errorf("the value matches %d schemas of oneOf, but must match exactly one", fit)
		}
	}
	if not, ok := n.keywords["not"]; ok {
		return n.not(not, v)
	}
	return nil
}

func (n *node) not(schema, v any) error {
	switch err := n.sub(schema, v, n.seen.fresh()); {
	case err == nil:
		return jsonvalue.Errorf("the schema forbids the value %s", jsonvalue.Brief(v))
	case !jsonvalue.IsMismatch(err):
		return err
	}
	return nil
}

func (n *node) conditional(v any) error {
	condition, ok := n.keywords["if"]
	if !ok {
		return nil
	}
	then := "then"
	if err := n.sub(condition, v, n.seen); err != nil {
		if !jsonvalue.IsMismatch(err) {
			return err
		}
		then = "else"
	}
	if schema, ok := n.keywords[then]; ok {
		return n.sub(schema, v, n.seen)
	}
	return nil
}

// canonical returns a JSON encoding in which equal values have equal text.
func canonical(v any) string {
	b, err := json.Marshal(normalizeNumbers(v))
	if err != nil {
		return "" // Parsed JSON always marshals.
	}
	return string(b)
}

// normalizeNumbers returns v with every number in canonical form.
func normalizeNumbers(v any) any {
	switch v := v.(type) {
	case json.Number:
		return []string{parseDecimal(v).String(), "number"}
	case []any:
		all := make([]any, 0, len(v)+1)
		for _, item := range v {
			all = append(all, normalizeNumbers(item))
		}
		return append(all, "list")
	case map[string]any:
		all := map[string]any{}
		for name, member := range v {
			all[name] = normalizeNumbers(member)
		}
		return all
	}
	return v
}
