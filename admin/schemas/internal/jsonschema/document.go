package jsonschema

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"kvorum/admin/schemas/internal/jsonvalue"
)

const (
	// maxSubschemas and maxIDs limit a schema with its references, because compilation takes quadratic time.
	maxSubschemas, maxIDs = 20_000, 2000
	// maxLocationBytes limits the URI and JSON pointer that the library stores for each subschema and error, and therefore also the nesting.
	// maxPointerBytes limits the sum of all JSON pointers.
	maxLocationBytes, maxPointerBytes = 2048, 8 << 20
)

var errLarge = fmt.Errorf("the schema is too large: the limits are %d subschemas, %d IDs, %d bytes for a path and %d MiB for all paths",
	maxSubschemas, maxIDs, maxLocationBytes, maxPointerBytes>>20)

// refKeyword holds the reference of a subschema in place of $ref. The library would reject the whole schema if a referenced document is missing, but
// only the values that the reference applies to should fail.
const refKeyword = "kvorum:ref"

// reference is a $ref as written and as an absolute URI.
type reference struct{ text, uri string }

// enumKeyword holds the values of an enum during compilation, while enum itself has one value of each type. The metaschema would reject duplicates,
// and searching for them can take quadratic time (see checkUnique).
const enumKeyword = "kvorum:enum"

type enumValues []any

// position describes where a subschema is.
type position struct {
	draft  *jsonschema.Draft
	base   string
	length int // of the JSON pointer
}

func (at position) child(name string) position {
	at.length += 1 + len(name)
	return at
}

func (c *compiler) addDocument(text, uri string) error {
	document, err := jsonvalue.Parse([]byte(text))
	if err != nil {
		return err
	}
	switch document.(type) {
	case map[string]any, bool:
	default:
		return fmt.Errorf("%s is not a JSON schema", jsonvalue.Brief(document))
	}
	c.ids = map[string]bool{}
	document = c.prepare(clampNumbers(document), position{draft: draftOf(document, c.draft), base: uri})
	if c.tooLarge {
		return errLarge
	}
	if uri != defaultBase || c.resources[uri] == nil {
		c.resources[uri] = document
	}
	return nil
}

// draftOf returns the draft that a schema declares. It tolerates variations of the URI.
func draftOf(schema any, fallback *jsonschema.Draft) *jsonschema.Draft {
	keywords, _ := schema.(map[string]any)
	uri, _ := keywords["$schema"].(string)
	switch {
	case strings.Contains(uri, "2020-12"):
		return jsonschema.Draft2020
	case strings.Contains(uri, "2019-09"):
		return jsonschema.Draft2019
	case strings.Contains(uri, "draft-07"), strings.Contains(uri, "draft-06"):
		return jsonschema.Draft7
	case strings.Contains(uri, "draft-04"):
		return jsonschema.Draft4
	}
	return fallback
}

// prepare rewrites a subschema, or a list of subschemas, for the library. It sets c.tooLarge if the schema exceeds a limit.
func (c *compiler) prepare(node any, at position) any {
	c.pointerBytes += at.length
	if c.size > maxSubschemas || len(c.resources) > maxIDs || c.pointerBytes > maxPointerBytes || at.length+len(at.base) > maxLocationBytes {
		c.tooLarge = true
		return nil
	}
	switch v := node.(type) {
	case bool: // Only an object can have a guard.
		if v {
			return c.prepare(map[string]any{}, at)
		}
		return c.prepare(map[string]any{"not": true}, at)
	case []any:
		for i := range v {
			v[i] = c.prepare(v[i], at.child(strconv.Itoa(i)))
		}
	case map[string]any:
		c.size++
		repair(v, at.draft)
		at.base = c.resolveURIs(v, at)
		for _, key := range slices.Sorted(maps.Keys(v)) {
			v[key] = c.prepareKeyword(key, v[key], at.child(key))
		}
		if values, ok := v["enum"].([]any); ok {
			v["enum"], v[enumKeyword] = []any{nil, true, json.Number("0"), "", []any{}, map[string]any{}}, enumValues(values)
		}
	}
	return node
}

func (c *compiler) prepareKeyword(key string, value any, at position) any {
	switch key {
	case "enum", "const", "default", "examples":
		c.markLiterals(value)
	case "properties", "patternProperties", "$defs", "definitions", "dependentSchemas", "dependencies", "dependentRequired":
		members, _ := value.(map[string]any)
		for _, name := range slices.Sorted(maps.Keys(members)) {
			members[name] = c.prepare(members[name], at.child(name))
		}
	case "not", "if", "then", "else", "items", "additionalItems", "unevaluatedItems", "contains", "additionalProperties", "unevaluatedProperties",
		"propertyNames":
		return c.prepare(value, at)
	default: // A reference can also point into an unknown keyword.
		if _, flag := value.(bool); !flag {
			return c.prepare(value, at)
		}
	}
	return value
}

func (c *compiler) markLiterals(value any) {
	switch v := value.(type) {
	case []any:
		for _, item := range v {
			c.markLiterals(item)
		}
	case map[string]any:
		c.literals[identity(v)] = true
		for _, member := range v {
			c.markLiterals(member)
		}
	}
}

// resolveURIs makes the ID and the reference of a subschema absolute, so that other documents can refer to it by ID. It returns the new base URI.
func (c *compiler) resolveURIs(v map[string]any, at position) string {
	key, modern := "$id", at.draft == jsonschema.Draft2019 || at.draft == jsonschema.Draft2020
	if at.draft == jsonschema.Draft4 {
		key = "id"
	}
	delete(v, "$schema")
	if at.length == 0 {
		v["$schema"] = at.draft.String()
	}
	ref, hasRef := v["$ref"].(string)
	if id, ok := v[key].(string); ok && (modern || !hasRef) {
		delete(v, key)
		id = strings.TrimSuffix(resolve(at.base, id), "#")
		uri, anchor, _ := strings.Cut(id, "#")
		switch {
		case c.ids[id]: // Generators repeat IDs, which the library rejects.
		case uri != at.base && !c.ids[uri]:
			v[key], v["$schema"] = uri, at.draft.String()
			c.resources[uri] = cmp.Or[any](c.resources[uri], v)
		case anchor != "" && !modern:
			v[key] = "#" + anchor
		}
		c.ids[id], c.ids[uri], at.base = true, true, uri
	}
	if hasRef {
		v["$ref"], v[refKeyword] = "#", reference{ref, resolve(at.base, ref)}
	}
	return at.base
}

func resolve(base, to string) string {
	if to == "" || to[0] == '#' {
		return base + to
	}
	uri, err := url.Parse(base)
	if err == nil {
		uri, err = uri.Parse(to)
	}
	if err != nil {
		return to
	}
	return uri.String()
}

// repair corrects common violations of the metaschema that leave the meaning clear. A producer often cannot change the registered schema.
func repair(v map[string]any, draft *jsonschema.Draft) {
	delete(v, "examples")
	delete(v, "$vocabulary")
	for key, value := range v {
		if _, object := value.(map[string]any); object {
			continue
		}
		list, isList := value.([]any)
		keep := value != nil || key == "const"
		switch key {
		case "title", "description", "$comment", "format", "deprecated", "readOnly", "writeOnly":
			keep = false
		case "minLength", "maxLength", "minItems", "maxItems", "minProperties", "maxProperties", "minContains", "maxContains":
			number, _ := value.(json.Number)
			n, ok := jsonvalue.Int(number, 32) // The library truncates huge limits.
			keep = ok && n >= 0
		case "required", "allOf", "anyOf", "oneOf":
			keep = len(list) > 0
		case "items":
			if isList && draft == jsonschema.Draft2020 {
				v["prefixItems"], v[key] = list, v["additionalItems"]
				keep = v[key] != nil
				delete(v, "additionalItems")
			} else if isList && len(list) == 0 {
				keep = false
			}
		}
		if !keep {
			delete(v, key)
		} else if isList && (key == "required" || key == "type") {
			v[key] = distinct(list)
		}
	}
	for limit, exclusive := range map[string]string{"minimum": "exclusiveMinimum", "maximum": "exclusiveMaximum"} {
		switch value := v[exclusive].(type) {
		case bool:
			if !value || v[limit] == nil {
				delete(v, exclusive)
			} else if draft != jsonschema.Draft4 {
				v[exclusive] = v[limit]
			}
		case json.Number:
			if draft == jsonschema.Draft4 {
				all, _ := v["allOf"].([]any)
				v["allOf"] = append(all, map[string]any{limit: value, exclusive: true})
				delete(v, exclusive)
			}
		}
	}
}
