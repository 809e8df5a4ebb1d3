package apicheck

import (
	"go/types"
	"maps"
	"slices"
	"strings"
	"testing"
)

// undoInternalMoves handles the exposed types of internal packages. A program cannot import such a package, so it depends on the fields and methods of
// the type, but not on its package or name. The type may therefore move without leaving an alias.
//
// The successor of a type is whatever the public API now has in its place. undoInternalMoves finds the successors by walking both versions of the API in
// step, and replaces each internal package in current with a package that holds the successors under their released names.
func undoInternalMoves(exposed names, released, current tree) {
	s := successors{}
	for _, path := range slices.Sorted(maps.Keys(exposed)) {
		if isInternal(path) || current[path] == nil {
			continue
		}
		for _, name := range slices.Sorted(maps.Keys(exposed[path])) {
			if now := current[path].Scope().Lookup(name); now != nil {
				s.pair(released[path].Scope().Lookup(name).Type(), now.Type())
			}
		}
	}
	for _, path := range slices.Sorted(maps.Keys(exposed)) {
		if !isInternal(path) {
			continue
		}
		standIn, scope := types.NewPackage(path, released[path].Name()), released[path].Scope()
		moved := map[string]*types.TypeName{}
		for name := range exposed[path] {
			named, _ := scope.Lookup(name).Type().(*types.Named)
			switch now := s[named]; {
			case now == nil: // apidiff reports the name as removed.
			case named.Obj().Name() == name:
				moved[name] = now
			case now.Pkg().Scope().Lookup(name) != nil: // A constant follows its type.
				standIn.Scope().Insert(now.Pkg().Scope().Lookup(name))
			}
		}
		for name, now := range moved {
			// A type that has become another exposed type has not moved. The two were merged, which breaks a type switch that lists both.
			if from := now.Pkg().Path(); !exposed[from][now.Name()] || types.Identical(released[from].Scope().Lookup(now.Name()).Type(), scope.Lookup(name).Type()) {
				rename(now, standIn, name)
				standIn.Scope().Insert(now)
			}
		}
		current[path] = standIn
	}
}

// successors maps each released type to the type that has its place in the current API.
type successors map[*types.Named]*types.TypeName

// pair records the successors of the types in before, which has become after. It stops where the two differ in shape, and leaves that to apidiff.
func (s successors) pair(before, after types.Type) {
	before, after = types.Unalias(before), types.Unalias(after)
	if b, ok := before.(*types.Named); ok {
		if a, ok := after.(*types.Named); ok && s[b] == nil && b.Obj().Pkg() != nil && strings.HasPrefix(b.Obj().Pkg().Path(), "kvorum/") {
			s[b] = a.Obj()
		} else {
			return
		}
	}
	now := partsOf(after)
	for key, part := range partsOf(before) {
		if now[key] != nil {
			s.pair(part, now[key])
		}
	}
}

// partsOf returns the types that t consists of, each under a key that identifies the same part in another version of t.
func partsOf(t types.Type) map[any]types.Type {
	parts := map[any]types.Type{}
	switch t := t.(type) {
	case *types.Named:
		parts["(underlying)"] = t.Underlying()
		for i := range t.TypeArgs().Len() {
			parts[i] = t.TypeArgs().At(i)
		}
		for method := range t.Methods() {
			parts[method.Name()] = method.Type()
		}
	case *types.Interface:
		for method := range t.Methods() {
			parts[method.Name()] = method.Type()
		}
	case *types.Struct:
		for field := range t.Fields() {
			if field.Exported() || field.Embedded() {
				parts[field.Name()] = field.Type()
			}
		}
	case *types.Signature:
		parts["(params)"], parts["(results)"] = t.Params(), t.Results()
	case *types.Tuple:
		for i := range t.Len() {
			parts[i] = t.At(i).Type()
		}
	case *types.Map:
		parts["(key)"], parts["(elem)"] = t.Key(), t.Elem()
	case interface{ Elem() types.Type }:
		parts["(elem)"] = t.Elem()
	}
	return parts
}

func TestInternalTypesAreComparedWithTheirSuccessors(t *testing.T) {
	const (
		inner = `package inner
type Outer struct{ Items []*Nested; Name string }
type Nested struct{ State State }
func (*Nested) Close() error { return nil }
type State int
const Ready State = 1`
		public = `package admin
import "kvorum/inner"
type Topic = inner.Outer`
	)
	released := checkAt(t, "kvorum/admin/internal/inner", inner, public)
	exposed := exposedNames(released, onlyAdmin)
	for _, c := range []struct{ old, replacement, want string }{
		{"Outer", "Renamed", ""},
		{"Nested", "Renamed", ""},
		{"; Name string", "", "Outer.Name: removed"},
		{"Close", "Stop", "(*Nested).Close: removed"},
		{"State int", "State int8", "State: changed from int to int8"},
		{"State = 1", "State = 2", "Ready: value changed"},
		{"Ready", "Started", "Ready: removed"},
		{"Name string", "Name string `json:\"name\"`", "Outer.Name: tag changed"},
		{"type Topic", "type Other", "Topic: removed"},
	} {
		edit := strings.NewReplacer(c.old, c.replacement).Replace
		got := strings.Join(incompatibleChanges(exposed, released, checkAt(t, "kvorum/admin/inner", edit(inner), edit(public))), "\n")
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%q replaced by %q: got %q, want %q", c.old, c.replacement, got, c.want)
		}
	}
}
