package balancer

import (
	"fmt"
	"slices"

	api "kvorum/protocol/balancer"
)

// A waiting period is a guess that something is still going on, such as a rolling restart. The operator may know better, and can end all running periods
// as if their time had passed. That is soft state: a new active controller waits again, and shows so.

// The commands that end holds.
const (
	resumeCommand    = "kvorum cluster balancer resume"
	resumeNowCommand = resumeCommand + " --now"
)

// waived reports whether an operator has ended the waiting period that began at a time.
func (b *Balancer) waived(sinceMs int64) bool { return b.waivedMs != 0 && sinceMs <= b.waivedMs }

// waive ends the running waiting periods. It does not affect those that begin later.
func (b *Balancer) waive(nowMs int64) {
	b.in.NowMs, b.waivedMs = nowMs, nowMs
	b.assessment.current = false
	b.due = true
	b.invalidatePlan(0)
}

// activePins returns the pins that have neither expired nor been waived.
func (b *Balancer) activePins(nowMs int64) []pin {
	return b.pins.since(max(nowMs-b.settings.pinMs(), b.waivedMs))
}

// waitingPeriods describes what waive would end.
func (b *Balancer) waitingPeriods(nowMs int64) (all []string) {
	holds := b.assessment.holds
	if v := b.View(); v != nil && v.evaluation != nil {
		failed, _ := v.describeFailedDirs()
		holds = slices.Concat(holds, failed)
	}
	for _, h := range holds {
		if h.UntilMs > nowMs {
			all = append(all, h.Message)
		}
	}
	if len(b.activePins(nowMs)) > 0 {
		all = append(all, "partitions are left alone after an operator's reassignment or a canceled move")
	}
	return all
}

// describeHold returns the message of a hold, with when and how it ends.
func describeHold(h api.Hold, nowMs int64) string {
	text := h.Message
	if h.UntilMs > nowMs {
		text += fmt.Sprintf(" (%s left)", duration(max(h.UntilMs-nowMs, 1000)/1000*1000))
	}
	if h.Command != "" {
		text += fmt.Sprintf("; `%s` ends the wait", h.Command)
	}
	return text
}
