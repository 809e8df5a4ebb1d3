package apicheck

import (
	"fmt"
	"go/types"
	"maps"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
)

// names is a set of package-level names for each import path.
type names map[string]map[string]bool

// exposedNames returns every name that is promised, the kvorum types that a caller can reach from there, and the constants of those types.
func exposedNames(all tree, promised promise) names {
	e := exposure{names{}, promised}
	for _, path := range promised.packages {
		scope := all[path].Scope()
		for _, name := range scope.Names() {
			object := scope.Lookup(name)
			named, _ := object.Type().(*types.Named)
			ofUnstableType := named != nil && named.Obj().Pkg() == all[path] && promised.unstable[path+": "+named.Obj().Name()]
			if object.Exported() && !promised.unstable[path+": "+name] && !ofUnstableType {
				e.addObject(object)
			}
		}
	}
	return e.names
}

// exposure collects the names that a promise exposes.
type exposure struct {
	names    names
	promised promise
}

func (e exposure) addObject(object types.Object) {
	n := e.names
	if object.Pkg() == nil || !strings.HasPrefix(object.Pkg().Path(), "kvorum/") || n[object.Pkg().Path()][object.Name()] {
		return
	}
	path := object.Pkg().Path()
	if n[path] == nil {
		n[path] = map[string]bool{}
	}
	n[path][object.Name()] = true
	e.addType(object.Type())

	named, ok := object.Type().(*types.Named)
	if !ok || named.Obj() != object {
		return
	}
	e.addType(named.Underlying())
	for method := range named.Methods() {
		if method.Exported() && !e.promised.unstable[path+": "+object.Name()+"."+method.Name()] {
			e.addType(method.Type())
		}
	}
	scope := object.Pkg().Scope()
	for _, name := range scope.Names() {
		if constant, ok := scope.Lookup(name).(*types.Const); ok && constant.Exported() && constant.Type() == named {
			e.addObject(constant)
		}
	}
}

func (e exposure) addType(t types.Type) {
	switch t := t.(type) {
	case *types.Alias:
		e.addType(types.Unalias(t))
	case *types.Named:
		e.addObject(t.Obj())
		for argument := range t.TypeArgs().Types() {
			e.addType(argument)
		}
	case *types.Struct:
		for field := range t.Fields() {
			if field.Exported() || field.Embedded() && promotesExportedNames(field.Type()) {
				e.addType(field.Type())
			}
		}
	case *types.Interface:
		for method := range t.Methods() {
			// The methods of the interfaces in package connection only seal them.
			if method.Exported() && (method.Pkg() == nil || method.Pkg().Path() != connectionPackage) {
				e.addType(method.Type())
			}
		}
	case *types.Signature:
		e.addType(t.Params())
		e.addType(t.Results())
	case *types.Tuple:
		for variable := range t.Variables() {
			e.addType(variable.Type())
		}
	case *types.Map:
		e.addType(t.Key())
		e.addType(t.Elem())
	case interface{ Elem() types.Type }: // A pointer, slice, array or channel.
		e.addType(t.Elem())
	}
}

// incompatibleChanges runs apidiff on the exposed names of each package. apidiff alone would miss most of them, because it compares a type of
// another package only by name. It modifies current.
func incompatibleChanges(exposed names, released, current tree) []string {
	undoMoves(exposed, released, current)
	undoInternalMoves(exposed, released, current)
	var changes []string
	for _, path := range slices.Sorted(maps.Keys(exposed)) {
		if current[path] == nil {
			changes = append(changes, path+": package removed")
			continue
		}
		for _, change := range apidiff.Changes(released[path], current[path]).Changes {
			if !change.Compatible && exposed[path][subject.FindString(change.Message)] {
				changes = append(changes, path+": "+change.Message)
			}
		}
		for _, name := range slices.Sorted(maps.Keys(exposed[path])) {
			changes = append(changes, changedTags(released[path].Scope().Lookup(name), current[path].Scope().Lookup(name))...)
		}
	}
	return changes
}

// changedTags compares struct tags, which apidiff ignores. They define the JSON output of the commands.
func changedTags(released, current types.Object) (changes []string) {
	before, after := tagsOf(released), tagsOf(current)
	for _, field := range slices.Sorted(maps.Keys(before)) {
		if tag, ok := after[field]; ok && tag != before[field] {
			changes = append(changes, fmt.Sprintf("%s: %s.%s: tag changed from %#q to %#q", released.Pkg().Path(), released.Name(), field, before[field], tag))
		}
	}
	return changes
}

// tagsOf returns the tag of each exported field if object is a struct type.
func tagsOf(object types.Object) map[string]string {
	tags := map[string]string{}
	if name, ok := object.(*types.TypeName); ok {
		if s, ok := name.Type().Underlying().(*types.Struct); ok {
			for i := range s.NumFields() {
				if s.Field(i).Exported() {
					tags[s.Field(i).Name()] = s.Tag(i)
				}
			}
		}
	}
	return tags
}

// subject matches the package-level name with which an apidiff message starts, as in "T.Field: removed" and "(*T).Method: removed".
var subject = regexp.MustCompile(`\w+`)

// undoMoves gives each type that has moved to another package, and left an alias behind, its released package and name in current. apidiff would
// otherwise report every use of the type as a change, and would not compare its fields and methods.
func undoMoves(exposed names, released, current tree) {
	for _, path := range slices.Sorted(maps.Keys(exposed)) {
		if current[path] == nil {
			continue
		}
		for _, name := range slices.Sorted(maps.Keys(exposed[path])) {
			before, _ := released[path].Scope().Lookup(name).(*types.TypeName)
			alias, _ := current[path].Scope().Lookup(name).(*types.TypeName)
			if before == nil || before.IsAlias() || alias == nil || !alias.IsAlias() {
				continue
			}
			moved, ok := types.Unalias(alias.Type()).(*types.Named)
			if !ok {
				continue
			}
			// An alias for another exposed type is not a move. It merges two types, which breaks a type switch that lists both.
			if target := moved.Obj(); target.Pkg() != nil && !exposed[target.Pkg().Path()][target.Name()] {
				from := target.Pkg().Scope()
				rename(target, current[path], name)
				// An unexported type, such as the element of an exported slice type, moves along without an alias.
				for name := range exposed[path] {
					if hidden, ok := from.Lookup(name).(*types.TypeName); ok && !hidden.Exported() {
						rename(hidden, current[path], name)
					}
				}
			}
		}
	}
}

func rename(t *types.TypeName, pkg *types.Package, name string) {
	*t = *types.NewTypeName(t.Pos(), pkg, name, t.Type())
}

// promotesExportedNames reports whether embedding t can add a field or a method to the API of a struct.
func promotesExportedNames(t types.Type) bool {
	s, isStruct := t.Underlying().(*types.Struct)
	if !isStruct || slices.ContainsFunc(slices.Collect(s.Fields()), func(f *types.Var) bool { return f.Exported() || f.Embedded() }) {
		return true
	}
	return slices.ContainsFunc(slices.Collect(types.NewMethodSet(types.NewPointer(t)).Methods()), func(m *types.Selection) bool { return m.Obj().Exported() })
}
