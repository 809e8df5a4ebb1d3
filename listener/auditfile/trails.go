package auditfile

import (
	"fmt"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/listener"
)

// Trails sends a node's events to several independent trails. Elements may be nil.
type Trails []*Trail

// Wants implements listener.AuditTrail.
func (all Trails) Wants(kind listener.AuditKind) bool {
	return slices.ContainsFunc(all, func(t *Trail) bool { return t.Wants(kind) })
}

// Record implements listener.AuditTrail.
func (all Trails) Record(e listener.AuditEvent) {
	for _, t := range all {
		t.Record(e)
	}
}

// Close writes the remaining events. Record must not be called afterwards.
func (all Trails) Close() {
	for _, t := range all {
		t.Close()
	}
}

// Problems reports the destinations that cannot be written. An outage is a warning until it loses an event.
func (all Trails) Problems(node kafka.NodeID) (found []problem.Problem) {
	for _, t := range all {
		if t == nil {
			continue
		}
		if o := t.failure.Load(); o != nil {
			p := problem.Problem{
				Kind: problem.AuditLogUnavailable, Summary: fmt.Sprintf("node %d cannot write to the audit %s: %v", node, t.destination, o.err),
				Impact: "requests continue, but their audit events are lost", Remedy: "make the destination writable; the node retries automatically",
			}
			if t.lost.Load() == o.lostBefore {
				p.Case, p.Impact = problem.Buffered, "requests continue, and the node buffers a limited number of audit events in memory"
			}
			found = append(found, p)
		}
	}
	return found
}

// Dropped counts the events that any of the trails has dropped, because of a flood or of failed writes.
func (all Trails) Dropped() (events uint64) {
	for _, t := range all {
		if t != nil {
			events += t.flood.Load() + t.lost.Load()
		}
	}
	return events
}

// Describe implements prometheus.Collector.
func (all Trails) Describe(out chan<- *prometheus.Desc) {
	for _, t := range all {
		t.Describe(out)
	}
}

// Collect implements prometheus.Collector.
func (all Trails) Collect(out chan<- prometheus.Metric) {
	for _, t := range all {
		t.Collect(out)
	}
}
