package protobuf

import (
	"fmt"
	"strings"
)

// isEntry reports whether m is the entry message of the map field f, with a key and a value. Karapace omits the map_entry option, so isEntry also
// recognizes the name of the nested message that compilers generate for a map.
func (m *message) isEntry(f *field) bool {
	generated := "Entry"
	if name := camel(f.name); name != "" {
		generated = strings.ToUpper(name[:1]) + name[1:] + generated
	}
	if !m.entry && m.name != within(f.scope, generated) || len(m.fields) != 2 || m.fields[0].name != "key" || m.fields[1].name != "value" {
		return false
	}
	key, simple := kinds[m.fields[0].typeName]
	return simple && (key < kindFloat || key == kindString) && m.fields[0].id == 1 && m.fields[1].id == 2 && !m.fields[0].repeated && !m.fields[1].repeated
}

// resolve resolves a field's type name, searching from the field's message outward through the enclosing scopes.
func (p *parser) resolve(f *field) error {
	if k, ok := kinds[f.typeName]; ok {
		f.kind = k
		return nil
	}
	name, scope := f.typeName, f.scope
	if full, ok := strings.CutPrefix(name, "."); ok {
		name, scope = full, ""
	}
	for {
		at := within(scope, name)
		if f.message = p.messages[at]; f.message != nil {
			f.isMap = f.repeated && f.message.isEntry(f)
			return nil
		}
		if f.enum = p.enums[at]; f.enum != nil {
			f.kind = kindEnum
			return nil
		}
		if scope == "" {
			return fmt.Errorf("type %s, used in %s, is not defined in the .proto file or its imports", f.typeName, f.scope)
		}
		scope = scope[:max(strings.LastIndexByte(scope, '.'), 0)]
	}
}
