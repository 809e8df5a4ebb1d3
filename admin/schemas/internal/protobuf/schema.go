// Package protobuf parses .proto files and converts between JSON and Protobuf records. It understands the parts of the language that define fields
// and their encoding, and skips other options, services and extensions. It treats files and records as untrusted: time and memory use are bounded by
// the size of the input.
//
//kvorum:pure
package protobuf

import (
	"fmt"
	"strconv"
	"strings"
)

// Schema holds the messages of a .proto file.
type Schema struct {
	messages []*message
	edition  bool // The file or an import uses editions, so decoding is best effort.
}

type message struct {
	name   string // fully qualified
	fields []*field
	byID   map[int32]*field
	inner  []*message
	entry  bool // whether it is a map entry, with the fields key and value
	oneofs int  // number of oneofs
	// anyTypes is set only for google.protobuf.Any. It holds all messages of the schema and its imports, by full name.
	anyTypes map[string]*message
}

type field struct {
	name     string
	jsonName string // JSON name, if it differs from name in camel case
	id       int32
	typeName string
	scope    string // scope in which typeName is resolved
	kind     kind
	message  *message // for kindMessage and kindGroup
	enum     *enum    // for kindEnum
	repeated bool
	packed   bool // whether repeated numbers use the packed encoding
	required bool
	isMap    bool // whether message is a map entry
	implicit bool // implicit presence: an absent field has its default value
	oneof    int  // 1-based index of the field's oneof, or 0
}

// enum maps each number to its first name, and each name to its number.
type enum struct {
	names   map[int32]string
	numbers map[string]int32
	symbols []string // in declaration order
	null    bool     // whether it is google.protobuf.NullValue
}

func (e *enum) add(name string, number int32) {
	if _, taken := e.names[number]; !taken {
		e.names[number] = name
	}
	e.numbers[name], e.symbols = number, append(e.symbols, name)
}

// kind is the type of a field, which determines its encoding. kinds maps scalar type names to kinds.
type kind int

const (
	kindMessage kind = iota
	kindGroup
	kindEnum
	kindInt32
	kindInt64
	kindUint32
	kindUint64
	kindSint32
	kindSint64
	kindFixed32
	kindFixed64
	kindSfixed32
	kindSfixed64
	kindBool
	kindFloat
	kindDouble
	kindString
	kindBytes
)

var kinds = map[string]kind{
	"int32": kindInt32, "int64": kindInt64, "uint32": kindUint32, "uint64": kindUint64, "sint32": kindSint32, "sint64": kindSint64,
	"fixed32": kindFixed32, "fixed64": kindFixed64, "sfixed32": kindSfixed32, "sfixed64": kindSfixed64, "bool": kindBool,
	"float": kindFloat, "double": kindDouble, "string": kindString, "bytes": kindBytes,
}

// maxNested limits the nesting of message definitions.
const maxNested = 50

// Parse parses a .proto file, given as source or in the base64 compiled form that some registries store. references are its direct and transitive
// imports, in any order. They need not include the well-known types (google/protobuf, google/type).
func Parse(text string, references ...string) (*Schema, error) {
	p := parser{messages: map[string]*message{}, enums: map[string]*enum{}}
	for _, reference := range append([]string{wellKnownTypes}, references...) {
		if _, err := p.file(reference); err != nil {
			return nil, fmt.Errorf("parse an imported .proto file: %w", err)
		}
	}
	top, err := p.file(text)
	if err != nil {
		return nil, fmt.Errorf("parse the .proto file: %w", err)
	}
	if err := p.addReflectionTypes(); err != nil {
		return nil, err
	}
	p.messages[anyName].anyTypes = p.messages
	for _, f := range p.unresolved {
		if err := p.resolve(f); err != nil {
			return nil, err
		}
	}
	return &Schema{top, p.edition}, nil
}

// parser tracks messages and enums by full name.
type parser struct {
	*tokens
	messages   map[string]*message
	enums      map[string]*enum
	unresolved []*field // fields whose type names are not resolved yet
	proto3     bool
	edition    bool
}

func (p *parser) file(text string) (top []*message, err error) {
	if compiled, ok := compiledForm(text); ok {
		return p.compiled(compiled)
	}
	p.tokens, p.proto3 = read(text), false
	scope := ""
	for p.next != "" {
		switch word := p.take(); word {
		case "syntax":
			err = p.want("=")
			p.proto3 = strings.Trim(p.next, `"'`) == "proto3"
			if err == nil {
				err = p.statement(false)
			}
		case "package":
			scope = p.next
			err = p.statement(false)
		case "message":
			var m *message
			if m, err = p.message(scope, maxNested); err == nil {
				top = append(top, m)
			}
		case "enum":
			err = p.enum(scope)
		case "service", "extend":
			err = p.statement(true)
		case ";":
		case "edition":
			p.edition = true
			err = p.statement(false)
		case "import", "option":
			err = p.statement(false)
		default:
			return nil, fmt.Errorf("line %d: unexpected %.40q at the start of a statement", p.line, word)
		}
		if err != nil {
			return nil, err
		}
	}
	if p.err != nil {
		return nil, p.unexpected("a statement")
	}
	return top, nil
}

func within(scope, name string) string {
	if scope == "" {
		return name
	}
	return scope + "." + name
}

// message parses a message definition, after the keyword.
func (p *parser) message(scope string, depth int) (*message, error) {
	m := &message{name: within(scope, p.take()), byID: map[int32]*field{}}
	if depth == 0 {
		return nil, fmt.Errorf("line %d: message definitions are nested more than %d levels deep", p.line, maxNested)
	}
	p.messages[m.name] = m
	if err := p.want("{"); err != nil {
		return nil, err
	}
	return m, p.body(m, 0, depth)
}

// body parses the members of a message up to the closing brace. If oneof is not 0, it parses the members of that oneof.
func (p *parser) body(m *message, oneof, depth int) error {
	for !p.skip("}") {
		var err error
		switch word := p.take(); word {
		case "":
			return p.unexpected("the end of " + m.name)
		case ";":
		case "message":
			var inner *message
			if inner, err = p.message(m.name, depth-1); err == nil {
				m.inner = append(m.inner, inner)
			}
		case "enum":
			err = p.enum(m.name)
		case "oneof":
			p.take() // the name of the oneof
			m.oneofs++
			if err = p.want("{"); err == nil {
				err = p.body(m, m.oneofs, depth)
			}
		case "option", "reserved", "extensions":
			m.entry = m.entry || p.next == "map_entry" // Registries store maps in expanded form.
			err = p.statement(false)
		case "extend":
			err = p.statement(true)
		default:
			err = p.field(m, word, oneof, depth)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// add adds a field to the message. It rejects a duplicate field number, which would be ambiguous on the wire.
func (m *message) add(f *field) error {
	if same := m.byID[f.id]; same != nil {
		return fmt.Errorf("fields %s and %s of %s both have the number %d", same.name, f.name, m.name, f.id)
	}
	m.fields, m.byID[f.id] = append(m.fields, f), f
	return nil
}

// field parses a field whose first token has already been consumed.
func (p *parser) field(m *message, word string, oneof, depth int) error {
	f := &field{scope: m.name, repeated: word == "repeated", required: word == "required", packed: p.proto3, oneof: oneof}
	f.implicit = p.proto3 && oneof == 0
	if word == "repeated" || word == "optional" || word == "required" {
		f.implicit = f.repeated
		word = p.take()
	}
	if f.typeName = word; word == "map" && p.next == "<" {
		if err := p.entry(m, f); err != nil {
			return err
		}
	}
	f.name = p.take()
	if err := p.want("="); err != nil {
		return err
	}
	id, err := strconv.ParseInt(p.take(), 0, 32)
	if err != nil || id <= 0 {
		return fmt.Errorf("line %d: field %s of %s has an invalid field number", p.line, f.name, m.name)
	}
	f.id = int32(id)
	if err := m.add(f); err != nil {
		return fmt.Errorf("line %d: %w", p.line, err)
	}
	if word == "group" {
		return p.group(m, f, depth)
	}
	if f.message == nil {
		p.unresolved = append(p.unresolved, f)
	}
	if err := p.options(f); err != nil {
		return err
	}
	return p.statement(false)
}

// group parses the fields of a group. The group's name is the message name and, in lower case, the field name.
func (p *parser) group(m *message, f *field, depth int) error {
	inner := &message{name: within(m.name, f.name), byID: map[int32]*field{}}
	f.kind, f.message, f.name = kindGroup, inner, strings.ToLower(f.name)
	p.messages[inner.name] = inner
	m.inner = append(m.inner, inner)
	if err := p.options(f); err != nil {
		return err
	}
	if err := p.want("{"); err != nil {
		return err
	}
	if depth == 0 {
		return fmt.Errorf("line %d: groups are nested more than %d levels deep", p.line, maxNested)
	}
	return p.body(inner, 0, depth-1)
}

// options parses the bracketed options of a field. Only json_name and packed affect encoding.
func (p *parser) options(f *field) error {
	if p.next != "[" {
		return nil
	}
	before := ""
	for depth := 0; ; {
		token := p.take()
		switch token {
		case "":
			return p.unexpected(`"]"`)
		case "[", "{", "(":
			depth++
		case "]", "}", ")":
			if depth--; depth == 0 {
				return nil
			}
		case "=":
			if depth == 1 && before == "json_name" {
				f.jsonName = strings.Trim(p.next, `"'`)
			} else if depth == 1 && before == "packed" {
				f.packed = p.next == "true"
			}
		}
		before = token
	}
}

// entry parses the <KEY, VALUE> of a map, which is encoded as repeated key-value messages.
func (p *parser) entry(m *message, f *field) error {
	p.take()
	if k, simple := kinds[p.next]; !simple || k >= kindFloat && k != kindString {
		return p.unexpected("a valid map key type")
	}
	key := &field{name: "key", id: 1, typeName: p.take(), scope: m.name, implicit: true}
	if err := p.want(","); err != nil {
		return err
	}
	value := &field{name: "value", id: 2, typeName: p.take(), scope: m.name, implicit: true}
	f.repeated, f.isMap, f.implicit = true, true, true
	f.message = &message{fields: []*field{key, value}, byID: map[int32]*field{1: key, 2: value}}
	p.unresolved = append(p.unresolved, key, value)
	return p.want(">")
}

func (p *parser) newEnum(name string) *enum {
	e := &enum{names: map[int32]string{}, numbers: map[string]int32{}, null: name == nullName}
	p.enums[name] = e
	return e
}

// enum parses an enum definition, after the keyword. If a number has several names, the first is used.
func (p *parser) enum(scope string) error {
	e := p.newEnum(within(scope, p.take()))
	if err := p.want("{"); err != nil {
		return err
	}
	for !p.skip("}") {
		name := p.take()
		if name == ";" {
			continue
		}
		if name != "option" && name != "reserved" {
			if err := p.want("="); err != nil {
				return err
			}
			minus := ""
			if p.skip("-") {
				minus = "-"
			}
			id, err := strconv.ParseInt(minus+p.next, 0, 32)
			if err != nil {
				return p.unexpected("a number")
			}
			e.add(name, int32(id))
		}
		if err := p.statement(false); err != nil {
			return err
		}
	}
	return nil
}
