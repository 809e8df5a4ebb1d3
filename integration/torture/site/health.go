//go:build linux

package site

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"kvorum/admin/health"
	"kvorum/internal/problem"
)

// Health is the output of `kvorum cluster health`.
type Health struct {
	Healthy            bool
	Brokers            []int32
	Findings, Warnings []health.Finding
}

var quotedCommand = regexp.MustCompile("`kvorum ([^`]+)`")

// Commands returns the command lines that a finding's remedy recommends, without the program's name.
func Commands(f health.Finding) (lines []string) {
	for _, match := range quotedCommand.FindAllStringSubmatch(f.Remedy, -1) {
		lines = append(lines, match[1])
	}
	return lines
}

// Health runs the health check. A failure of the command itself is returned as a finding.
func (c *Cluster) Health(ctx context.Context) (h Health) {
	result := c.Query(ctx, "cluster health -o json --timeout 15s")
	if result.Decode(&h) != nil {
		return Health{Findings: []health.Finding{{Kind: string(problem.CheckUnknown), Problem: fmt.Sprintf("the command failed: %.200s", result.Stderr)}}}
	}
	return h
}

// All returns the problems and the warnings.
func (h Health) All() []health.Finding { return slices.Concat(h.Findings, h.Warnings) }

// Mentions reports whether a problem or a warning contains a text.
func (h Health) Mentions(text string) bool {
	return slices.ContainsFunc(h.All(), func(f health.Finding) bool { return strings.Contains(f.Kind+f.Problem, text) })
}

// Err returns nil if the cluster is healthy.
func (h Health) Err() error {
	if h.Healthy {
		return nil
	}
	return errors.New(h.String())
}

// String returns one line for each problem and warning. It omits the rebalance loops that the workloads cause on purpose.
func (h Health) String() string {
	lines := []string{"not healthy"}
	if h.Healthy {
		lines[0] = "healthy"
	}
	for i, f := range h.All() {
		if strings.HasSuffix(f.Problem, "is rebalancing repeatedly") {
			continue
		}
		line := fmt.Sprintf("%.300s", f.Problem)
		if i >= len(h.Findings) {
			line = "warning: " + line
		}
		if f.Kind != "" {
			line += fmt.Sprintf(" (%s from %v)", f.Kind, f.ReportedBy)
		}
		if n := len(f.Partitions); n > 0 {
			line += fmt.Sprintf(" (%d: %s)", n, strings.Join(f.Partitions[:min(n, 3)], " "))
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "\n")
}
