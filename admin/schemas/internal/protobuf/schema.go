// Package protobuf converts between JSON and Protobuf records for package schemas. bufbuild/protocompile parses .proto files, protodesc links them,
// and dynamicpb reads and writes the wire format. Files and records are untrusted, so they are checked first. Imports are never opened.
//
// The mapping between messages and JSON is in this package, and protojson parses only times and durations. protojson cannot limit the size of its
// output, rejects a whole record for one unknown Any or invalid timestamp, and differs from kvorum's stable input and output formats.
// library_test.go shows each case.
//
//kvorum:pure
package protobuf

import (
	"errors"
	"fmt"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// Schema holds the messages of a .proto file.
type Schema struct {
	messages []*message                         // top-level messages, in the order of their indexes
	byName   map[protoreflect.FullName]*message // all messages, including imported and built-in ones
	edition  bool                               // The file or an import uses editions, so decoding is best effort.
}

// message is a message descriptor with the properties that the linker removes from it.
type message struct {
	protoreflect.MessageDescriptor
	fields []*field   // in declaration order
	inner  []*message // nested messages, in the order of their indexes
	entry  bool       // whether it has the map_entry option
}

// field is a field descriptor with the properties that the linker removes from it.
type field struct {
	protoreflect.FieldDescriptor
	message  *message // the type of a message or group field
	jsonName string   // the json_name option
	isMap    bool     // whether message is a map entry
	implicit bool     // implicit presence: an absent field has its default value
	oneof    int      // 1-based index of the field's oneof, or 0
}

// Parse parses a .proto file, given as source or in the base64 compiled form that some registries store. references are its direct and transitive
// imports, in any order. They need not include the well-known types (google/protobuf, google/type).
func Parse(text string, references ...string) (*Schema, error) {
	l := newLinker()
	for _, reference := range append([]string{googleTypes, confluentMeta, confluentTypes}, references...) {
		if _, err := l.addText(reference); err != nil {
			return nil, fmt.Errorf("parse an imported .proto file: %w", err)
		}
	}
	top, err := l.addText(text)
	if err == nil {
		err = l.link(top)
	}
	if err != nil {
		return nil, fmt.Errorf("parse the .proto file: %w", err)
	}
	return l.schema, nil
}

// hasMapEntries reports whether the field is a list of map entries. Karapace omits the map_entry option, so the name that compilers generate for an
// entry message also counts.
func (f *field) hasMapEntries() bool {
	if !f.IsList() || f.message == nil || len(f.message.fields) != 2 {
		return false
	}
	key, value := f.message.fields[0], f.message.fields[1]
	switch key.Kind() {
	case protoreflect.FloatKind, protoreflect.DoubleKind, protoreflect.BytesKind, protoreflect.EnumKind, protoreflect.MessageKind, protoreflect.GroupKind:
		return false
	}
	name := f.JSONName() + "Entry"
	generated := f.FullName().Parent().Append(protoreflect.Name(strings.ToUpper(name[:1]) + name[1:]))
	return (f.message.entry || f.message.FullName() == generated) &&
		key.Name() == "key" && key.Number() == 1 && !key.IsList() && value.Name() == "value" && value.Number() == 2 && !value.IsList()
}

// libraryError removes the prefix from an error of Google's library, which varies the whitespace in it from build to build.
func libraryError(err error) error {
	if err == nil {
		return nil
	}
	return errors.New(strings.TrimSpace(strings.TrimPrefix(err.Error(), "proto:")))
}
