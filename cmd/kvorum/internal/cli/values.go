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
