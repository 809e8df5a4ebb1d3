package auditfile

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"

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
