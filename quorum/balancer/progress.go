package balancer

import (
	"kvorum/metadatalog/balancerstate"
	"kvorum/metadatalog/statetable"
	api "kvorum/protocol/balancer"
)

// maxAllowance limits the rate that is added for one move, in bytes per second.
const maxAllowance = 1 << 40

// progress is what the balancer knows about the copying of one move.
type progress struct {
	copyReport
	// allowance is a rate, in bytes per second, that is added to the throttle because the new replica was not catching up.
	allowance int64
	// checked is the report against which catching up is measured, and checkedMs is its time, or 0 if there is none.
	checked   copyReport
	checkedMs int64
	// unchangedMs is the time since which every report has shown the same number of copied bytes, or 0 if that number is unknown.
	unchangedMs int64
}

func newProgress(m balancerstate.Move, produceRate int64) progress {
	return progress{copyReport: copyReport{startedMs: m.StartedMs, total: m.Bytes, copied: min(m.Bytes, 0), produceRate: produceRate}}
}

// left returns the bytes that remain to be copied, or api.Unknown.
func (r copyReport) left() int64 {
	if r.total == api.Unknown {
		return api.Unknown
	}
	return r.total - max(r.copied, 0)
}

// progressIn returns the progress of a move, which is unknown for an inherited move before the first report.
func progressIn(all map[statetable.Partition]progress, m move) progress {
	if p, known := all[m.Key]; known {
		return p
	}
	return progress{copyReport: copyReport{total: m.Value.Bytes, copied: api.Unknown}}
}

// recordProgress updates the moves in progress from a report.
func (b *Balancer) recordProgress(r *Result) {
	for _, m := range b.stored.moves.Entries {
		report, reported := r.copies[m.Key]
		if !reported || report.startedMs != m.Value.StartedMs {
			continue
		}
		p := progressIn(b.progress, m)
		if report.copied > max(p.copied, 0) && !report.inSync { // An in-sync replica also grows with every produced record.
			b.advancedMs = b.in.NowMs
		}
		if report.copied == api.Unknown {
			p.unchangedMs = 0
		} else if report.copied != p.copied || p.unchangedMs == 0 {
			p.unchangedMs = b.in.NowMs
		}
		if p.copyReport = report; report.total == api.Unknown {
			p.total = m.Value.Bytes
		} else {
			b.checkCatchingUp(&p)
		}
		b.progress[m.Key] = p
	}
}

// checkCatchingUp raises the allowance of a new replica that receives data but does not get closer to the leader. The reported produce rate is an average
// over minutes, and Apache Kafka brokers report none, so the throttle can be below the actual produce rate.
func (b *Balancer) checkCatchingUp(p *progress) {
	if p.inSync {
		p.allowance, p.checkedMs = 0, 0
		return
	}
	if p.checkedMs != 0 && b.in.NowMs < p.checkedMs+3*b.settings.adjustMs() {
		return
	}
	if p.checkedMs != 0 && p.copied != p.checked.copied && p.left() >= p.checked.left() {
		p.allowance = min(max(2*p.allowance, b.rate()), maxAllowance)
	}
	p.checked, p.checkedMs = p.copyReport, b.in.NowMs
}
