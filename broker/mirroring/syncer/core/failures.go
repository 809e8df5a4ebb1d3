package core

import (
	"maps"
	"slices"
	"time"

	"kvorum/protocol/mirror"
)

// failureGrace outlasts the election and the loading of a group coordinator in either cluster.
const failureGrace = 30 * time.Second

// GroupFailures remembers since when the copying of each group's offsets has been failing. The zero value is empty.
type GroupFailures struct{ since map[string]time.Time }

// Report records the groups that a pass has failed to copy, with the reasons. It adds a finding for the groups that have failed in every pass of the
// grace period. Such a failure does not fail the pass, so health checks and alerts would not show it otherwise.
func (f *GroupFailures) Report(failed map[string]string, now time.Time, findings *Findings) {
	since := make(map[string]time.Time, len(failed))
	var names []string
	var reason string
	for _, name := range slices.Sorted(maps.Keys(failed)) {
		start, known := f.since[name]
		if !known {
			start = now
		}
		if since[name] = start; now.Sub(start) > failureGrace {
			if names = append(names, quote(name)); len(names) == 1 {
				reason = failed[name]
			}
		}
	}
	if f.since = since; len(names) > 0 {
		findings.Add(mirror.OffsetsNotCopied, "", "The offsets of these groups are not being copied: %s. The error for %s is: %s.",
			enumerate(names), names[0], reason)
	}
}
