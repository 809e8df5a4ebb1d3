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

// exposedNames returns everything that the public packages export, the kvorum types that a caller can reach from there, and the constants of those types.
func exposedNames(all tree, public []string) names {
	exposed := names{}
	for _, path := range public {
		scope := all[path].Scope()
		for _, name := range scope.Names() {
			if object := scope.Lookup(name); object.Exported() {
				exposed.addObject(object)
			}
		}
	}
	return exposed
}

func (n names) addObject(object types.Object) {
	if object.Pkg() == nil || !strings.HasPrefix(object.Pkg().Path(), "kvorum/") || n[object.Pkg().Path()][object.Name()] {
		return
	}
	path := object.Pkg().Path()
	if n[path] == nil {
		n[path] = map[string]bool{}
	}
	n[path][object.Name()] = true
	n.addType(object.Type())

	named, ok := object.Type().(*types.Named)
	if !ok || named.Obj() != object {
		return
	}
	n.addType(named.Underlying())
	for method := range named.Methods() {
		if method.Exported() {
			n.addType(method.Type())
		}
	}
	scope := object.Pkg().Scope()
	for _, name := range scope.Names() {
		if constant, ok := scope.Lookup(name).(*types.Const); ok && constant.Exported() && constant.Type() == named {
			n.addObject(constant)
		}
	}
}

func (n names) addType(t types.Type) {
	switch t := t.(type) {
	case *types.Alias:
		n.addType(types.Unalias(t))
	case *types.Named:
		n.addObject(t.Obj())
		for argument := range t.TypeArgs().Types() {
			n.addType(argument)
		}
	case *types.Struct:
		for field := range t.Fields() {
			if field.Exported() || field.Embedded() {
				n.addType(field.Type())
			}
		}
	case *types.Interface:
		for method := range t.Methods() {
			n.addType(method.Type())
		}
	case *types.Signature:
		n.addType(t.Params())
		n.addType(t.Results())
	case *types.Tuple:
		for variable := range t.Variables() {
			n.addType(variable.Type())
		}
	case *types.Map:
		n.addType(t.Key())
		n.addType(t.Elem())
	case interface{ Elem() types.Type }: // A pointer, slice, array or channel.
		n.addType(t.Elem())
	}
}

// incompatibleChanges runs apidiff on the exposed names of each package. apidiff alone would miss most of them, because it compares a type of
// another package only by name. It modifies current.
func incompatibleChanges(exposed names, released, current tree) []string {
	undoMoves(exposed, released, current)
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
