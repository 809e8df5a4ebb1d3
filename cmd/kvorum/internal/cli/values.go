package cli

import (
	"fmt"
	"slices"
	"strings"

	"kvorum/cmd/kvorum/internal/exit"
)

// KeyValues parses KEY=VALUE arguments.
func KeyValues(items []string) (map[string]string, error) {
	values := map[string]string{}
	for _, item := range items {
		key, value, ok := strings.Cut(item, "=")
		if !ok || key == "" {
			return nil, exit.UsageError(fmt.Sprintf("invalid argument %q: expected KEY=VALUE", item))
		}
		values[key] = value
	}
	return values, nil
}

// NormalizeStates replaces each case-insensitive --states value with the canonical state name.
func NormalizeStates(given, all []string) error {
	for i, state := range given {
		known := slices.IndexFunc(all, func(s string) bool { return strings.EqualFold(s, state) })
		if known < 0 {
			return exit.UsageError(fmt.Sprintf("invalid --states value %q: must be one of %s", state, strings.Join(all, ", ")))
		}
		given[i] = all[known]
	}
	return nil
}

// CutLast is like strings.Cut, but cuts at the last occurrence of sep.
func CutLast(s, sep string) (before, after string, ok bool) {
	i := strings.LastIndex(s, sep)
	if i < 0 {
		return s, "", false
	}
	return s[:i], s[i+len(sep):], true
}

// SelectNamed returns the items with the given names, or all items if there are no names. It fails if no item has one of the names.
func SelectNamed[T any](noun string, items []T, names []string, nameOf func(T) string) ([]T, error) {
	for _, name := range names {
		if !slices.ContainsFunc(items, func(item T) bool { return nameOf(item) == name }) {
			return nil, fmt.Errorf("%s %s not found: omit the argument to list all %[1]ss", noun, name)
		}
	}
	return slices.DeleteFunc(items, func(item T) bool { return len(names) > 0 && !slices.Contains(names, nameOf(item)) }), nil
}
