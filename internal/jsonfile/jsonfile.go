// Package jsonfile decodes JSON files that users write. Its errors give the line and use JSON terms instead of Go type names.
//
//kvorum:pure
package jsonfile

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"kvorum/internal/bounded/jsondoc"
)

// Unmarshal is like json.Unmarshal.
func Unmarshal(text []byte, into any) error {
	err := jsondoc.Decode(text, into)
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		line, reason := explainSyntax(text, syntax)
		return fmt.Errorf("line %d: %s", line, reason)
	}
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return fmt.Errorf("line %d: %w", lineAt(text, wrong.Offset), explainType(wrong, "top-level value"))
	}
	return err
}

// UnmarshalValue is like Unmarshal for a part of a file. Its errors have no line, because only the caller knows where the part is.
func UnmarshalValue(text []byte, into any) error {
	err := jsondoc.Decode(text, into)
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return explainType(wrong, "wrong type")
	}
	return err
}

// explainType describes a value of the wrong type. The message starts with the field name, or with unnamed if the value is not in a field.
func explainType(err *json.UnmarshalTypeError, unnamed string) error {
	return fmt.Errorf("%s: expected %s, found %s", cmp.Or(strings.ToLower(err.Field), unnamed), describe(err.Type),
		strings.Replace(err.Value, "bool", "boolean", 1))
}

// SyntaxError returns the line and the cause of the first syntax error in text. The line is 0 if text is valid JSON.
func SyntaxError(text []byte) (line int, reason string) {
	if syntax, ok := errors.AsType[*json.SyntaxError](jsondoc.Decode(text, new(json.RawMessage))); ok {
		return explainSyntax(text, syntax)
	}
	return 0, ""
}

const space = " \t\r\n"

func explainSyntax(text []byte, err *json.SyntaxError) (line int, reason string) {
	if len(bytes.Trim(text, space)) == 0 {
		return 1, "the file is empty"
	}
	at, reason := max(err.Offset-1, 0), err.Error()
	before := bytes.TrimRight(text[:at], space)
	switch r, _ := utf8.DecodeLastRune(text[:err.Offset]); {
	case strings.HasPrefix(reason, "unexpected end"):
	case (r == ']' || r == '}') && bytes.HasSuffix(before, []byte(",")):
		at, reason = int64(len(before)), fmt.Sprintf("JSON does not allow a comma before %q", r)
	case r == '/' || r == '#':
		reason += "; JSON does not allow comments"
	case r > unicode.MaxASCII:
		reason = fmt.Sprintf("invalid character %q; JSON requires ASCII quotation marks and spaces", r)
	}
	return lineAt(text, at), reason
}

func lineAt(text []byte, offset int64) int {
	return 1 + bytes.Count(text[:min(offset, int64(len(text)))], []byte("\n"))
}

func describe(t reflect.Type) string {
	switch zero := reflect.Zero(t); {
	case zero.CanInt():
		return fmt.Sprintf("a %d-bit integer", t.Bits())
	case zero.CanUint():
		return fmt.Sprintf("an unsigned %d-bit integer", t.Bits())
	case zero.CanFloat():
		return "a number"
	case t.Kind() == reflect.String:
		return "a string"
	case t.Kind() == reflect.Bool:
		return "true or false"
	case t.Kind() == reflect.Slice:
		return "an array"
	}
	return "an object"
}

// UnmarshalList is like Unmarshal for an object whose field list is an array of objects, and returns the line on which each of them starts. Each must
// have the required fields, because a misspelled field would otherwise be read as zero, which is a valid partition and offset.
func UnmarshalList(text []byte, into any, list string, required ...string) (lines []int, _ error) {
	if err := Unmarshal(text, into); err != nil {
		return nil, err
	}
	d := jsondoc.Large().NewDecoder(text)
	if _, err := d.Token(); err != nil {
		return nil, err
	}
	for d.More() {
		var value json.RawMessage
		key, err := d.Token()
		if err := errors.Join(err, d.Decode(&value)); err != nil {
			return nil, err
		}
		if name, _ := key.(string); !strings.EqualFold(name, list) {
			continue
		}
		line := lineAt(text, d.InputOffset()-int64(len(value)))
		if lines != nil {
			return nil, fmt.Errorf("line %d: duplicate field %q", line, list)
		}
		if lines, err = checkEntries(value, line, required); err != nil {
			return nil, err
		}
	}
	return lines, nil
}

// checkEntries checks the objects of an array that starts on the given line, and returns their lines.
func checkEntries(array []byte, line int, required []string) (lines []int, _ error) {
	var entries []json.RawMessage
	if err := jsondoc.Decode(array, &entries); err != nil {
		return nil, err
	}
	for _, entry := range entries {
		gap, rest, _ := bytes.Cut(array, entry)
		line += bytes.Count(gap, []byte("\n"))
		var fields map[string]json.RawMessage
		if err := jsondoc.Decode(entry, &fields); err != nil {
			return nil, err
		}
		missing := slices.Clone(required)
		for name, value := range fields {
			missing = slices.DeleteFunc(missing, func(field string) bool { return strings.EqualFold(field, name) && string(value) != "null" })
		}
		if len(missing) > 0 {
			return nil, fmt.Errorf("line %d: missing field %q", line, missing[0])
		}
		lines = append(lines, line)
		array, line = rest, line+bytes.Count(entry, []byte("\n"))
	}
	return lines, nil
}
