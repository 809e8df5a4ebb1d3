package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"
)

// action is one step of the go command. The events of `go test -json` have no build times, so they come from the file that -debug-actiongraph writes.
type action struct {
	Mode, Package string
	CmdReal       time.Duration // zero if the result was cached
}

// appendTimes appends the times of each package to the file at path.
func appendTimes(path, graphPath string, elapsed map[string]float64) error {
	graph, err := os.ReadFile(graphPath)
	if err != nil {
		return fmt.Errorf("read the action graph: %w", err)
	}
	var actions []action
	if err := json.Unmarshal(graph, &actions); err != nil {
		return fmt.Errorf("read the action graph %s: %w", graphPath, err)
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	defer file.Close()
	_, err = file.WriteString(formatTimes(actions, elapsed))
	return err
}

// formatTimes returns a line for each package. The times of a package include its external tests and the main package of its test binary.
func formatTimes(actions []action, elapsed map[string]float64) string {
	type step struct{ mode, pkg string }
	spent := map[step]time.Duration{}
	for _, a := range actions {
		spent[step{a.Mode, strings.TrimSuffix(strings.TrimSuffix(a.Package, ".test"), "_test")}] += a.CmdReal
	}
	var lines strings.Builder
	for _, pkg := range slices.Sorted(maps.Keys(elapsed)) {
		fmt.Fprintf(&lines, "%.1f\t%.1f\t%.1f\t%s\n", spent[step{"build", pkg}].Seconds(), spent[step{"link", pkg}].Seconds(), elapsed[pkg], pkg)
	}
	return lines.String()
}
