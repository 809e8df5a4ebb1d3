package protobuf

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// linker merges files into one proto2 file, in which packages are enclosing messages. Types therefore resolve regardless of import paths, and a later
// definition replaces an earlier one, as when two references import different versions of a subject.
//
// The merged file describes only the wire format. Maps are lists of entries, which preserves their order. Oneof members are plain fields, because Go
// would write them last: Confluent's serializers write fields by number, and the bytes of a key determine its partition.
type linker struct {
	schema *Schema
	size   int // total bytes of the files
	// messages and enums hold the top-level definitions.
	messages map[protoreflect.FullName]*descriptorpb.DescriptorProto
	enums    map[protoreflect.FullName]*descriptorpb.EnumDescriptorProto
	isEnum   map[protoreflect.FullName]bool // includes nested enums
	// googleNames lists the types in google.protobuf that fields refer to.
	googleNames []protoreflect.FullName
	// proto3 and source describe the file that is being added.
	proto3, source bool
}

func newLinker() *linker {
	return &linker{
		schema:   &Schema{byName: map[protoreflect.FullName]*message{}},
		messages: map[protoreflect.FullName]*descriptorpb.DescriptorProto{},
		enums:    map[protoreflect.FullName]*descriptorpb.EnumDescriptorProto{},
		isEnum:   map[protoreflect.FullName]bool{},
	}
}

// addText parses and adds a file, and returns the names of its top-level messages.
func (l *linker) addText(text string) ([]protoreflect.FullName, error) {
	if l.size += len(text); l.size > maxTotalBytes {
		return nil, fmt.Errorf("the file and its imports exceed the limit of %d MiB", maxTotalBytes>>20)
	}
	file, source, err := parseFile(text)
	if err != nil {
		return nil, err
	}
	return l.addFile(file, source)
}

func (l *linker) addFile(file *descriptorpb.FileDescriptorProto, source bool) (top []protoreflect.FullName, err error) {
	l.proto3, l.source = file.GetSyntax() == "proto3", source
	l.schema.edition = l.schema.edition || file.GetSyntax() == "editions"
	scope := protoreflect.FullName(file.GetPackage())
	for _, e := range file.EnumType {
		name, err := l.addEnum(scope, e)
		if err != nil {
			return nil, err
		}
		l.enums[name] = e
	}
	seen := map[protoreflect.FullName]bool{}
	for _, d := range file.MessageType {
		name, err := l.addMessage(scope, d)
		if err != nil {
			return nil, err
		}
		if seen[name] {
			return nil, fmt.Errorf("message %s is defined twice", name)
		}
		l.messages[name], seen[name] = d, true
		top = append(top, name)
	}
	return top, nil
}

// addMessage records the properties of a message, and reduces d to its wire format.
func (l *linker) addMessage(scope protoreflect.FullName, d *descriptorpb.DescriptorProto) (protoreflect.FullName, error) {
	name, err := qualify(scope, d.GetName())
	if err != nil {
		return "", err
	}
	m := &message{entry: d.Options.GetMapEntry() || option(d.Options.GetUninterpretedOption(), "map_entry") == "true"}
	l.schema.byName[name] = m
	for _, f := range d.Field {
		m.fields = append(m.fields, l.addField(f))
	}
	for _, e := range d.EnumType {
		if _, err := l.addEnum(name, e); err != nil {
			return "", err
		}
	}
	for _, nested := range d.NestedType {
		// Message indexes count only the messages that the source declares, not the entries that the parser generates for maps.
		generated := l.source && nested.Options.GetMapEntry()
		inner, err := l.addMessage(name, nested)
		if err != nil {
			return "", err
		}
		if !generated {
			m.inner = append(m.inner, l.schema.byName[inner])
		}
	}
	*d = descriptorpb.DescriptorProto{Name: d.Name, Field: d.Field, NestedType: d.NestedType, EnumType: d.EnumType}
	return name, nil
}

func (l *linker) addField(d *descriptorpb.FieldDescriptorProto) *field {
	options := d.Options.GetUninterpretedOption()
	f := &field{jsonName: cmp.Or(option(options, "json_name"), d.GetJsonName())}
	if d.OneofIndex != nil {
		f.oneof = int(d.GetOneofIndex()) + 1
	}
	f.implicit = l.proto3 && f.oneof == 0 && d.GetLabel() != descriptorpb.FieldDescriptorProto_LABEL_REQUIRED
	packed := l.proto3
	if value := option(options, "packed"); value != "" {
		packed = value == "true"
	} else if d.Options != nil && d.Options.Packed != nil {
		packed = d.Options.GetPacked()
	}
	if name := strings.TrimPrefix(d.GetTypeName(), "."); strings.HasPrefix(name, "google.protobuf.") {
		l.googleNames = append(l.googleNames, protoreflect.FullName(name))
	}
	*d = descriptorpb.FieldDescriptorProto{
		Name: d.Name, Number: d.Number, Label: d.Label, Type: d.Type, TypeName: d.TypeName, Options: &descriptorpb.FieldOptions{Packed: &packed},
	}
	return f
}

// addEnum reduces e to its values. Aliases are allowed even if the option is missing.
func (l *linker) addEnum(scope protoreflect.FullName, e *descriptorpb.EnumDescriptorProto) (protoreflect.FullName, error) {
	name, err := qualify(scope, e.GetName())
	if err != nil {
		return "", err
	}
	l.isEnum[name] = true
	numbers := map[int32]bool{}
	for _, v := range e.Value {
		numbers[v.GetNumber()], v.Options, v.Name = true, nil, new(symbolPrefix(protoreflect.Name(e.GetName()))+v.GetName())
	}
	*e = descriptorpb.EnumDescriptorProto{Name: e.Name, Value: e.Value, Options: &descriptorpb.EnumOptions{AllowAlias: new(len(numbers) < len(e.Value))}}
	return name, nil
}

// symbolPrefix precedes the name of each value in the descriptor of an enum. Java scopes these names by enum, so two enums can both have UNKNOWN.
// protodesc scopes them by the parent of the enum.
func symbolPrefix(enum protoreflect.Name) string { return "_" + string(enum) + "__" }

// qualifyTypes makes the type names in d absolute. protodesc would resolve the type in "Address Address = 1" to the field.
func (l *linker) qualifyTypes(name protoreflect.FullName, d *descriptorpb.DescriptorProto) {
	for _, f := range d.Field {
		for scope := name; f.TypeName != nil && !strings.HasPrefix(*f.TypeName, "."); scope = scope.Parent() {
			if full := scope.Append(protoreflect.Name(*f.TypeName)); l.schema.byName[full] != nil || l.isEnum[full] || scope == "" {
				f.TypeName = new("." + string(full))
			}
		}
	}
	for _, nested := range d.NestedType {
		l.qualifyTypes(name.Append(protoreflect.Name(nested.GetName())), nested)
	}
}

// link resolves all type names and completes the schema, whose own messages are top.
func (l *linker) link(top []protoreflect.FullName) error {
	if err := l.addWellKnownTypes(); err != nil {
		return err
	}
	for name, d := range l.messages {
		l.qualifyTypes(name, d)
	}
	root := &descriptorpb.DescriptorProto{}
	packages := map[protoreflect.FullName]*descriptorpb.DescriptorProto{"": root}
	var enclosing func(protoreflect.FullName) *descriptorpb.DescriptorProto
	enclosing = func(child protoreflect.FullName) *descriptorpb.DescriptorProto {
		name := child.Parent()
		if packages[name] == nil {
			packages[name] = &descriptorpb.DescriptorProto{Name: new(string(name.Name()))}
			l.schema.byName[name] = &message{}
			parent := enclosing(name)
			parent.NestedType = append(parent.NestedType, packages[name])
		}
		return packages[name]
	}
	for _, name := range slices.Sorted(maps.Keys(l.messages)) {
		parent := enclosing(name)
		parent.NestedType = append(parent.NestedType, l.messages[name])
	}
	for _, name := range slices.Sorted(maps.Keys(l.enums)) {
		parent := enclosing(name)
		parent.EnumType = append(parent.EnumType, l.enums[name])
	}
	file, err := protodesc.NewFile(&descriptorpb.FileDescriptorProto{Name: new("schema"), MessageType: root.NestedType, EnumType: root.EnumType}, nil)
	if err != nil {
		return libraryError(err)
	}
	l.attach(file.Messages())
	for name, m := range l.schema.byName {
		if packages[name] != nil || m.MessageDescriptor == nil { // A package is not a type, and neither is a part of a replaced definition.
			delete(l.schema.byName, name)
			continue
		}
		for _, f := range m.fields {
			f.isMap = f.hasMapEntries()
		}
	}
	for _, name := range top {
		l.schema.messages = append(l.schema.messages, l.schema.byName[name])
	}
	return nil
}

// attach sets the linked descriptors of messages and their fields.
func (l *linker) attach(all protoreflect.MessageDescriptors) {
	for i := range all.Len() {
		m := l.schema.byName[all.Get(i).FullName()]
		m.MessageDescriptor = all.Get(i)
		for j, f := range m.fields {
			if f.FieldDescriptor = m.Fields().Get(j); f.Message() != nil {
				f.message, f.implicit = l.schema.byName[f.Message().FullName()], false
			}
		}
		l.attach(m.Messages())
	}
}
