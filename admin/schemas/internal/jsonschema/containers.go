package jsonschema

import (
	"maps"
	"slices"

	"kvorum/admin/schemas/internal/jsonvalue"
)

func (n *node) sized(length int, minimum, maximum, what string) error {
	if limit := count(n.keywords[minimum]); length < limit {
		return jsonvalue.Errorf("expected at least %d %s, got %d", limit, what, length)
	}
	if limit := count(n.keywords[maximum]); limit >= 0 && length > limit {
		return jsonvalue.Errorf("expected at most %d %s, got %d", limit, what, length)
	}
	return nil
}

func (n *node) list(v []any) error {
	if err := n.sized(len(v), "minItems", "maxItems", "items"); err != nil {
		return err
	}
	if n.keywords["uniqueItems"] == true {
		locations := map[string]int{}
		for i, item := range v {
			text := canonical(item)
			if before, duplicate := locations[text]; duplicate {
				return jsonvalue.At(i, jsonvalue.Errorf("duplicate of item %d: items must be unique", before))
			}
			locations[text] = i
		}
	}
	first, rest := n.keywords["prefixItems"], n.keywords["items"]
	if tuple, ok := rest.([]any); ok { // drafts before 2020-12
		first, rest = tuple, n.keywords["additionalItems"]
	}
	heads, _ := first.([]any)
	for i, item := range v {
		schema := rest
		if i < len(heads) {
			schema = heads[i]
		}
		if schema == nil {
			continue
		}
		if err := n.sub(schema, item, nil); err != nil {
			return jsonvalue.At(i, err)
		}
		n.seen.item(i)
	}
	if err := n.contains(v); err != nil {
		return err
	}
	for i, item := range v {
		if schema := n.keywords["unevaluatedItems"]; schema != nil && !n.seen.items[i] {
			if err := n.sub(schema, item, nil); err != nil {
				return jsonvalue.At(i, err)
			}
			n.seen.item(i)
		}
	}
	return nil
}

func (n *node) contains(v []any) error {
	schema, ok := n.keywords["contains"]
	if !ok {
		return nil
	}
	found := 0
	for i, item := range v {
		switch err := n.sub(schema, item, nil); {
		case err == nil:
			n.seen.item(i)
			found++
		case !jsonvalue.IsMismatch(err):
			return err
		}
	}
	minimum := count(n.keywords["minContains"])
	if minimum < 0 {
		minimum = 1
	}
	if maximum := count(n.keywords["maxContains"]); found < minimum || maximum >= 0 && found > maximum {
		return jsonvalue.Errorf("%d items match the contains schema, which is outside the allowed range", found)
	}
	return nil
}

func (n *node) object(v map[string]any) error {
	if err := n.sized(len(v), "minProperties", "maxProperties", "properties"); err != nil {
		return err
	}
	required, _ := n.keywords["required"].([]any)
	if err := n.requireProperties(required, v); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(v)) {
		if schema, ok := n.keywords["propertyNames"]; ok {
			if err := n.sub(schema, name, nil); err != nil {
				return jsonvalue.In(name, err)
			}
		}
		if err := n.member(name, v[name]); err != nil {
			return jsonvalue.In(name, err)
		}
	}
	if err := n.dependent(v); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(v)) {
		if schema := n.keywords["unevaluatedProperties"]; schema != nil && !n.seen.names[name] {
			if err := n.additional(schema, v[name]); err != nil {
				return jsonvalue.In(name, err)
			}
			n.seen.name(name)
		}
	}
	return nil
}

// requireProperties checks that v has each of the named properties.
func (n *node) requireProperties(names []any, v map[string]any) error {
	for _, name := range names {
		text, _ := name.(string)
		if _, ok := v[text]; !ok {
			return jsonvalue.In(text, jsonvalue.Errorf("missing required property"))
		}
	}
	return nil
}

// member validates a property against the schemas that match its name, or else against additionalProperties.
func (n *node) member(name string, v any) error {
	known := false
	if properties, _ := n.keywords["properties"].(map[string]any); properties != nil {
		if schema, ok := properties[name]; ok {
			if err := n.sub(schema, v, nil); err != nil {
				return err
			}
			known = true
		}
	}
	patterns, _ := n.keywords["patternProperties"].(map[string]any)
	for pattern, schema := range patterns {
		found, err := n.matches(pattern, name)
		if err == nil && found {
			err, known = n.sub(schema, v, nil), true
		}
		if err != nil {
			return err
		}
	}
	if schema, ok := n.keywords["additionalProperties"]; ok && !known {
		if err := n.additional(schema, v); err != nil {
			return err
		}
		known = true
	}
	if known {
		n.seen.name(name)
	}
	return nil
}

// additional validates a property that the schema does not list.
func (n *node) additional(schema, v any) error {
	if schema == false {
		return jsonvalue.Errorf("the schema does not allow this property")
	}
	return n.sub(schema, v, nil)
}

// dependent checks the constraints that apply because a property is present.
func (n *node) dependent(v map[string]any) error {
	for _, key := range []string{"dependencies", "dependentRequired", "dependentSchemas"} {
		all, _ := n.keywords[key].(map[string]any)
		for _, name := range slices.Sorted(maps.Keys(all)) {
			if _, exists := v[name]; !exists {
				continue
			}
			names, isList := all[name].([]any)
			err := n.requireProperties(names, v)
			if !isList {
				err = n.sub(all[name], v, n.seen)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}
