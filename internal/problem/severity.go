package problem

import "slices"

// Severity is how a condition affects the result of a check. Only the catalog assigns it.
type Severity int8

// The severities, worst first.
const (
	// Failure makes the check fail.
	Failure Severity = iota
	// Warning needs the operator's attention, but the check passes.
	Warning
	// Advisory is information.
	Advisory
)

// Case is a fact that distinguishes a mild form of a condition from the condition in general. It has no effect unless the catalog lists it for the Kind.
// The values are sent between releases and must not change.
type Case string

// The cases of conditions.
const (
	// Refetching is a replica that is out of sync, and fetches the records that it lacks from a leader.
	Refetching Case = "refetching"
	// StillServed is a partition that the broker serves, although it cannot apply one of the topic's configs.
	StillServed Case = "still-served"
	// PeerNotCompared is a scrub that has verified the replica's own files.
	PeerNotCompared Case = "peer-not-compared"
	// PossiblyUnused is a CA that no peer is known to need, or a node that may have been stopped or removed.
	PossiblyUnused Case = "possibly-unused"
	// OfMirrorSource is a credential for the source of a mirror. A mirror that fails has its own finding.
	OfMirrorSource Case = "of-mirror-source"
	// Cached is a provider whose earlier response is still in use.
	Cached Case = "cached"
	// Unauthenticated is a condition whose only evidence is a claim that any client can make.
	Unauthenticated Case = "unauthenticated"
	// Buffered is an outage that has not lost any events yet.
	Buffered Case = "buffered"
	// Postponed is a deletion that waits, which only costs storage.
	Postponed Case = "postponed"
	// OnlyWarnings is a gap in a report that cannot hide a failure.
	OnlyWarnings Case = "only-warnings"
	// NotRelayed is a controller whose problems cannot reach the client while some nodes run Apache Kafka or an earlier release. A failure would stop the
	// upgrade or the migration that ends this state.
	NotRelayed Case = "not-relayed"
	// SlowCheck is the result of a check that takes a while after a restart. It does not change the severity. See Recall.
	SlowCheck Case = "slow-check"
)

// entry is what the catalog specifies for a Kind.
type entry struct {
	severity Severity
	runbook  string
	warnsIf  []Case // the cases in which a Failure is only a Warning
}

func fails(runbook string, warnsIf ...Case) entry { return entry{Failure, runbook, warnsIf} }
func warns(runbook string) entry                  { return entry{Warning, runbook, nil} }
func advises(runbook string) entry                { return entry{Advisory, runbook, nil} }

// Severity returns the severity of the condition in general. A Kind that the catalog lacks is a Failure.
func (k Kind) Severity() Severity { return catalog[k].severity }

// Severity returns the severity that the catalog assigns to the problem's Kind and Case.
func (p Problem) Severity() Severity {
	e, known := catalog[p.Kind]
	// Another release can report a Kind or a Case that this catalog lacks, or omit the Case. The catalog of that release then applies.
	if slices.Contains(e.warnsIf, p.Case) || p.Warning && (!known || len(e.warnsIf) > 0) {
		return Warning
	}
	return e.severity
}

// Fails reports whether the problem makes the cluster unhealthy.
func (p Problem) Fails() bool { return p.Severity() == Failure }

// Runbook returns the section of the manual that describes how to resolve the condition, as a path and a heading. It is not sent between nodes, so
// that it always matches the manual of the release that displays it. A Kind from a later release has a general runbook.
func (k Kind) Runbook() string {
	if e, ok := catalog[k]; ok {
		return e.runbook
	}
	return "docs/operate/runbooks.md#unknown-finding"
}

// Describe returns the problem with its remedy and runbook as one line.
func (p *Problem) Describe() string {
	return p.Summary + "; " + p.Remedy + " (runbook: " + p.Kind.Runbook() + ")"
}
