package protobuf

import (
	"encoding/base64"
	"errors"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
)

// The field numbers in google/protobuf/descriptor.proto, grouped by message.
const (
	filePackage, fileMessage, fileEnum, fileSyntax                                     = 2, 4, 5, 12
	messageName, messageField, messageInner, messageEnum, messageOptions, optionsEntry = 1, 2, 3, 4, 7, 7
	fieldName, fieldNumber, fieldLabel, fieldType, fieldTypeName, fieldOneof           = 1, 3, 4, 5, 6, 9
	fieldOptions, fieldJSONName, optionsPacked                                         = 8, 10, 2
	enumName, enumValue, valueNameField, valueNumber                                   = 1, 2, 1, 2
	labelRequired, labelRepeated, typeGroup                                            = 2, 3, 10
)

// typeNames maps the type numbers in descriptor.proto to scalar type names. The entries for groups, messages and enums are empty.
var typeNames = []string{
	"", "double", "float", "int64", "uint64", "int32", "fixed64", "fixed32", "bool", "string", "", "", "bytes", "uint32", "",
	"sfixed32", "sfixed64", "sint32", "sint64",
}

var errNested = errors.New("message definitions are nested too deeply")

// compiledForm decodes text if it is a base64 FileDescriptorProto rather than .proto source. Source always contains a space, a brace or a semicolon,
// and base64 never does.
func compiledForm(text string) ([]byte, bool) {
	text = strings.TrimSpace(text)
	if text == "" || strings.ContainsAny(text, " {;") {
		return nil, false
	}
	data, err := base64.StdEncoding.DecodeString(text)
	return data, err == nil
}

// parts returns all fields of an encoded message, by field number.
func parts(data []byte) (map[int32][]occurrence, error) {
	return scan(data, func(int32, protowire.Type) bool { return true })
}

func text(all []occurrence) string { return string(last(all).bytes) }

func (p *parser) compiled(data []byte) (top []*message, err error) {
	file, err := parts(data)
	if err != nil {
		return nil, err
	}
	scope := text(file[filePackage])
	syntax := text(file[fileSyntax])
	p.proto3, p.edition = syntax == "proto3", p.edition || syntax == "editions"
	if err := p.compiledEnums(scope, file[fileEnum]); err != nil {
		return nil, err
	}
	return p.compiledMessages(scope, file[fileMessage], maxNested)
}

func (p *parser) compiledMessages(scope string, all []occurrence, depth int) (messages []*message, err error) {
	if len(all) > 0 && depth == 0 {
		return nil, errNested
	}
	for _, o := range all {
		described, err := parts(o.bytes)
		if err != nil {
			return nil, err
		}
		m := &message{name: within(scope, text(described[messageName])), byID: map[int32]*field{}}
		p.messages[m.name] = m
		if err := p.compiledEnums(m.name, described[messageEnum]); err != nil {
			return nil, err
		}
		if m.inner, err = p.compiledMessages(m.name, described[messageInner], depth-1); err != nil {
			return nil, err
		}
		for _, f := range described[messageField] {
			if err := p.compiledField(m, f.bytes); err != nil {
				return nil, err
			}
		}
		options, err := parts(last(described[messageOptions]).bytes)
		if err != nil {
			return nil, err
		}
		m.entry = last(options[optionsEntry]).number != 0
		messages = append(messages, m)
	}
	return messages, nil
}

func (p *parser) compiledField(m *message, data []byte) error {
	described, err := parts(data)
	if err != nil {
		return err
	}
	f := &field{name: text(described[fieldName]), jsonName: text(described[fieldJSONName]), id: int32(last(described[fieldNumber]).number),
		typeName: text(described[fieldTypeName]), scope: m.name}
	options, err := parts(last(described[fieldOptions]).bytes)
	if err != nil {
		return err
	}
	f.packed = p.proto3
	if option := options[optionsPacked]; len(option) > 0 {
		f.packed = last(option).number != 0
	}
	label := last(described[fieldLabel]).number
	f.repeated, f.required = label == labelRepeated, label == labelRequired
	f.implicit = f.repeated || p.proto3 && len(described[fieldOneof]) == 0
	if of := described[fieldOneof]; len(of) > 0 {
		f.oneof = int(int32(last(of).number)) + 1
	}
	if number := last(described[fieldType]).number; number == typeGroup {
		f.kind = kindGroup
	} else if number < uint64(len(typeNames)) && typeNames[number] != "" {
		f.typeName = typeNames[number]
	}
	p.unresolved = append(p.unresolved, f)
	return m.add(f)
}

func (p *parser) compiledEnums(scope string, all []occurrence) error {
	for _, o := range all {
		described, err := parts(o.bytes)
		if err != nil {
			return err
		}
		e := p.newEnum(within(scope, text(described[enumName])))
		for _, v := range described[enumValue] {
			value, err := parts(v.bytes)
			if err != nil {
				return err
			}
			e.add(text(value[valueNameField]), int32(last(value[valueNumber]).number))
		}
	}
	return nil
}
