package jsonschema

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"kvorum/admin/schemas/internal/jsonvalue"
)

// maxDigits limits the number of significant digits and the exponent. It is far above the precision of other JSON implementations.
const maxDigits = 1000

// clampNumbers applies maxDigits to the numbers in a value, in place. The library expands exponents, and panics if an exponent is too large.
func clampNumbers(value any) any {
	switch v := value.(type) {
	case json.Number:
		if i := strings.IndexAny(string(v), "eE"); len(v) > maxDigits || i >= 0 && len(v)-i > len("e-99") {
			return normalize(v)
		}
	case []any:
		for i := range v {
			v[i] = clampNumbers(v[i])
		}
	case map[string]any:
		for name := range v {
			v[name] = clampNumbers(v[name])
		}
	}
	return value
}

// normalize returns a number within maxDigits, in a form that is the same for equal numbers.
func normalize(n json.Number) json.Number {
	mantissa, power, _ := strings.Cut(strings.ToLower(string(n)), "e")
	exponent, _ := strconv.ParseInt(power, 10, 32) // The result is 0 without an exponent, and saturates on overflow.
	whole, fraction, _ := strings.Cut(mantissa, ".")
	all := strings.TrimLeft(whole+fraction, "-0")
	digits := strings.TrimRight(all[:min(len(all), maxDigits)], "0")
	if digits == "" {
		return "0"
	}
	exponent += int64(len(all) - len(digits) - len(fraction))
	if n[0] == '-' {
		digits = "-" + digits
	}
	return json.Number(digits + "e" + strconv.FormatInt(max(-2*maxDigits, min(exponent, maxDigits)), 10))
}

// appendCanonical appends a text that is the same for equal values only.
func appendCanonical(to []byte, value any) []byte {
	switch v := value.(type) {
	case json.Number:
		return append(to, normalize(v)...)
	case []any:
		to = append(to, '[')
		for _, item := range v {
			to = append(appendCanonical(to, item), ',')
		}
		return append(to, ']')
	case map[string]any:
		to = append(to, '{')
		for _, name := range slices.Sorted(maps.Keys(v)) {
			to = appendCanonical(strconv.AppendQuote(to, name), v[name])
		}
		return append(to, '}')
	}
	return fmt.Appendf(to, "%#v", value)
}

// checkUnique implements uniqueItems. The library's hash ignores signs, so it takes quadratic time for items that differ only in signs.
func (r *validation) checkUnique(items []any) error {
	seen := map[string]int{}
	for i, item := range items {
		text := r.canonical(item)
		if before, duplicate := seen[text]; duplicate {
			return jsonvalue.At(i, jsonvalue.Errorf("duplicate of item %d: items must be unique", before))
		}
		seen[text] = i
	}
	return nil
}

func (r *validation) canonical(value any) string {
	text := appendCanonical(nil, value)
	r.spend(itemBytes + len(text))
	return string(text)
}

// shallowSize returns the cost of reading a value without its nested values.
func shallowSize(value any) int {
	switch v := reflect.ValueOf(value); v.Kind() {
	case reflect.String:
		return v.Len()
	case reflect.Map, reflect.Slice:
		return itemBytes * v.Len()
	}
	return 0
}

// identity returns the address of an object or list, and 0 for other values.
func identity(value any) uintptr {
	switch value.(type) {
	case map[string]any, []any:
		return reflect.ValueOf(value).Pointer()
	}
	return 0
}
