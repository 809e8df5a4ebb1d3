package znode

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"unicode/utf8"

	"kvorum/internal/jsonfile"
)

// MaxData is the maximum size of a znode that is decoded. It is four times ZooKeeper's request limit, unless jute.maxbuffer was raised on every
// server.
const MaxData = 4 << 20

// object holds the members of a JSON object. As in Kafka's parser, names are case-sensitive and the last of duplicate names wins.
type object map[string]json.RawMessage

// parse parses znode data that holds a JSON object.
func parse(data []byte) (object, error) {
	if len(data) == 0 {
		return nil, errors.New("the znode is empty")
	}
	if len(data) > MaxData {
		return nil, fmt.Errorf("znode size of %d bytes exceeds the limit of %d", len(data), MaxData)
	}
	if !utf8.Valid(data) { // encoding/json would silently replace invalid bytes
		return nil, errors.New("the znode is not a JSON object: invalid UTF-8")
	}
	var o object
	if err := jsonfile.UnmarshalValue(data, &o); err != nil {
		return nil, fmt.Errorf("the znode is not a JSON object: %w", err)
	}
	if o == nil {
		return nil, errors.New("the znode is not a JSON object: it is null")
	}
	return o, nil
}

// parseVersion is like parse, but also checks that the object's version is between low and high.
func parseVersion(data []byte, low, high int) (object, error) {
	o, err := parse(data)
	if err != nil {
		return nil, err
	}
	if _, err := o.version(low, high); err != nil {
		return nil, err
	}
	return o, nil
}

// has reports whether a member exists and is not null.
func (o object) has(name string) bool {
	raw, ok := o[name]
	return ok && !bytes.Equal(raw, []byte("null"))
}

// get decodes a required member.
func get[T any](o object, name string) (T, error) {
	var v T
	if !o.has(name) {
		return v, fmt.Errorf("%q is missing", name)
	}
	if err := jsonfile.UnmarshalValue(o[name], &v); err != nil {
		return v, fmt.Errorf("invalid value for %q: %w", name, err)
	}
	return v, nil
}

// getOr decodes an optional member. It returns missing if the member is absent.
func getOr[T any](o object, name string, missing T) (T, error) {
	if !o.has(name) {
		return missing, nil
	}
	return get[T](o, name)
}

// version returns the "version" member, or an error if it is not between low and high. Kafka writes it as a number, except in /cluster/id, where it
// is a string.
func (o object) version(low, high int) (int, error) {
	raw, err := get[json.RawMessage](o, "version")
	if err != nil {
		return 0, err
	}
	v, err := strconv.Atoi(string(bytes.Trim(raw, `"`)))
	if err != nil {
		return 0, fmt.Errorf("invalid \"version\" %s: not a number", shorten(raw))
	}
	if v < low || v > high {
		return 0, fmt.Errorf("unsupported znode version %d: supported versions are %d to %d", v, low, high)
	}
	return v, nil
}

// number decodes an integer, which Kafka may have written as a string.
func (o object) number(name string) (int64, error) {
	raw, err := get[json.RawMessage](o, name)
	if err != nil {
		return 0, err
	}
	v, err := strconv.ParseInt(string(bytes.Trim(raw, `"`)), 10, 64)
	if err != nil {
		return 0, fmt.Errorf("invalid %q %s: not an integer", name, shorten(raw))
	}
	return v, nil
}

// id decodes a 32-bit integer, such as an ID or an epoch.
func (o object) id(name string) (int32, error) {
	v, err := o.number(name)
	if err == nil && (v < math.MinInt32 || v > math.MaxInt32) {
		err = fmt.Errorf("invalid %q %d: not a 32-bit integer", name, v)
	}
	return int32(v), err
}

// shorten truncates znode data for use in an error message.
func shorten(raw []byte) string {
	if len(raw) > 40 {
		return string(raw[:40]) + "..."
	}
	return string(raw)
}

// encode encodes a value as Kafka does, on one line and without HTML escaping.
func encode(v any) []byte {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		panic(fmt.Sprintf("znode: encode %T: %v", v, err)) // values contain only strings, numbers, slices and maps
	}
	return bytes.TrimSuffix(b.Bytes(), []byte("\n"))
}
