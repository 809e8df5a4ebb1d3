package mirrorpages

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"kvorum/admin/mirrors"
	"kvorum/admin/mirrors/cutover"
	"kvorum/console/markup"
	"kvorum/console/web"
	"kvorum/console/widget"
	"kvorum/protocol/mirror"
)

// promoteTimeout limits each of the two waits of a promotion, so that both end before the console's request times out.
const promoteTimeout = 7 * time.Second

// target is what an action applies to.
type target struct {
	*mirrors.Mirror
	// names is empty if the action applies to the whole mirror.
	names []string
	// topics are the selected topics that are still being mirrored.
	topics []mirrors.Topic
}

func (t target) String() string {
	switch len(t.names) {
	case 0:
		return "mirror " + t.Name
	case 1:
		return "topic " + t.names[0]
	}
	return fmt.Sprintf("%d topics", len(t.names))
}

// action returns the route of an action on a mirror, or on the topics in the form field "topics".
func action(name string, plan func(*web.Request, target) (*web.Plan, error)) *web.Action {
	return &web.Action{Path: mirrorPath + "/" + name, Under: section, Requires: web.AlterCluster, Plan: func(v *web.Request) (*web.Plan, error) {
		m, err := mirrors.Get(v.Ctx, v.Cluster, v.PathValue("mirror"))
		if err != nil {
			return nil, classify(err)
		}
		t := target{Mirror: m}
		if list := v.Posted("topics"); list != "" {
			t.names = strings.Split(list, ",")
		}
		if t.topics, err = m.Select(t.names); err != nil {
			return nil, web.NotFound(err)
		}
		t.topics = slices.DeleteFunc(t.topics, func(topic mirrors.Topic) bool { return topic.Phase != mirror.Mirroring })
		p, err := plan(v, t)
		if err != nil {
			return nil, err
		}
		p.Title, p.Steps, p.Then, p.Back = p.Button+" "+t.String(), append([]web.Step{}, p.Steps...), t.page(), t.page()
		return p, nil
	}}
}

// page returns the page from which the action was requested.
func (t target) page() string {
	if len(t.names) == 1 {
		return markup.Path("mirrors", t.Name, "topics", t.names[0])
	}
	return markup.Path("mirrors", t.Name)
}

// buttons renders the actions that apply to a mirror, or to one of its topics if topic is not nil.
func buttons(v *web.Request, m *mirrors.Mirror, topic *mirrors.Topic) markup.Part {
	if !v.AllowChanges || m.Ended || topic != nil && topic.Phase != mirror.Mirroring {
		return nil
	}
	var selection markup.Part
	paused, summary := m.Paused, m.Summary
	if topic != nil {
		selection, paused, summary = widget.Hidden("topics", topic.Name), topic.Paused, topic.Summary
	}
	var forms markup.Parts
	add := func(action, label string, class markup.Part) {
		forms = append(forms, v.CustomForm(markup.Path("mirrors", m.Name, action), selection, markup.El("button", class, markup.Text(label))))
	}
	if topic == nil || !m.Paused { // Only the whole mirror can be resumed after it was paused as a whole.
		if !paused {
			add("pause", "Pause", nil)
		}
		if paused || summary.States[mirror.StatePaused]+stopped(summary) > 0 {
			add("resume", "Resume", nil)
		}
	}
	add("promote", "Promote", markup.Class("primary"))
	add("failover", "Fail over", markup.Class("danger"))
	return markup.El("div", markup.Class("toolbar"), forms)
}

// stopped returns the number of partitions that wait for an operator.
func stopped(s mirrors.Summary) (n int) {
	for state, partitions := range s.States {
		if state.Stopped() {
			n += partitions
		}
	}
	return n
}

func step(what, before, after string) web.Step {
	return web.Step{What: what, Before: &before, After: &after}
}

// alter has the controller validate an action, and makes p apply it.
func (t target) alter(v *web.Request, action mirror.Action, p *web.Plan) (*web.Plan, error) {
	change := mirror.Change{Action: action, Mirror: t.Name, Topics: t.names}
	p.Do = func(ctx context.Context) error { return mirrors.Alter(ctx, v.Cluster, change) }
	preview := change
	preview.ValidateOnly = true
	return p, mirrors.Alter(v.Ctx, v.Cluster, preview)
}

func planPause(v *web.Request, t target) (*web.Plan, error) {
	p := &web.Plan{Button: "Pause", Note: "The lag grows during a pause, and the source's retention may delete records before they are mirrored."}
	if len(t.names) == 0 && !t.Paused {
		p.Steps = append(p.Steps, step("mirror "+t.Name, "running", "paused"))
	}
	for _, topic := range t.topics {
		if len(t.names) > 0 && !topic.Paused {
			p.Steps = append(p.Steps, step("topic "+topic.Name, "running", "paused"))
		}
	}
	return t.alter(v, mirror.Pause, p)
}

func planResume(v *web.Request, t target) (*web.Plan, error) {
	p := &web.Plan{Button: "Resume"}
	if t.Paused {
		p.Steps = append(p.Steps, step("mirror "+t.Name, "paused", "running"))
	}
	for _, topic := range t.topics {
		if topic.Paused {
			p.Steps = append(p.Steps, step("topic "+topic.Name, "paused", "running"))
		} else if stopped(topic.Summary) > 0 {
			p.Steps = append(p.Steps, step("topic "+topic.Name, string(topic.Summary.State), "retried"))
			p.Note = "No records are skipped or truncated, so a partition stops again unless the cause has been removed."
		}
	}
	return t.alter(v, mirror.Resume, p)
}

// cutoverSteps returns the steps of a promotion or a failover.
func (t target) cutoverSteps() (steps []web.Step) {
	if len(t.names) == 0 && !t.Ended {
		steps = append(steps, step("mirror "+t.Name, "follows the source", "ended"))
	}
	for _, topic := range t.topics {
		steps = append(steps, step("topic "+topic.Name, "mirrored, read-only", "writable"))
	}
	return steps
}

const finalWarning = "This cannot be undone. Records that producers write to the source afterward are not mirrored."

func planPromote(v *web.Request, t target) (*web.Plan, error) {
	// The controller's validation comes first, because it rejects a principal without ALTER even if nothing needs to be checked at the source.
	p, err := t.alter(v, mirror.Promote, &web.Plan{Button: "Promote", Steps: t.cutoverSteps(), Warnings: []string{finalWarning}})
	if err != nil {
		return nil, err
	}
	promotion := cutover.Promotion{Mirror: t.Name, Topics: t.names, Timeout: promoteTimeout}
	readiness, err := cutover.Check(v.Ctx, v.Cluster, promotion)
	if err != nil {
		return nil, err
	}
	if len(readiness.Blockers) > 0 {
		return nil, t.notReady(&cutover.NotReadyError{Mirror: t.Name, Blockers: readiness.Blockers})
	}
	p.Note = "The source receives no writes, every record is mirrored, and the group offsets are copied. These checks are repeated when you confirm."
	p.Warnings = append(p.Warnings, findingWarnings(readiness.Findings)...)
	p.Do = func(ctx context.Context) error {
		result, err := cutover.Promote(ctx, v.Cluster, promotion)
		if notReady, ok := errors.AsType[*cutover.NotReadyError](err); ok {
			return t.notReady(notReady)
		}
		return cmp.Or(err, result.CheckWritable(), result.CheckLossless())
	}
	return p, nil
}

// maxListed is the number of blockers or findings that a preview shows.
const maxListed = 20

func findingWarnings(findings []mirror.Finding) (warnings []string) {
	for _, f := range findings[:min(len(findings), maxListed)] {
		warnings = append(warnings, strings.TrimSpace(fmt.Sprintf("Finding %s %s", f.Kind, f.Topic))+": "+f.Message)
	}
	if more := len(findings) - maxListed; more > 0 {
		warnings = append(warnings, fmt.Sprintf("The mirror's page lists %d more findings.", more))
	}
	return warnings
}

func (t target) notReady(err *cutover.NotReadyError) error {
	var lines [][]markup.Part
	for _, b := range err.Blockers[:min(len(err.Blockers), maxListed)] {
		lines = append(lines, []markup.Part{markup.Text(b.Subject), markup.Text(b.Message)})
	}
	parts := markup.Parts{widget.Table("Blockers", "", widget.TextColumns("Item", "Reason"), lines)}
	if more := len(err.Blockers) - maxListed; more > 0 {
		parts = append(parts, widget.Notice(fmt.Sprintf("and %d more", more)))
	}
	return web.FormError{Err: web.BadRequest(err), Title: "Promote " + t.String(), Form: append(parts, widget.ButtonLink("Back", t.page()))}
}

// planFailover does not wait for the sealing, whose progress the next page shows. The lag is in the note, because a changing warning would make the
// confirmation fail every time.
func planFailover(v *web.Request, t target) (*web.Plan, error) {
	return t.alter(v, mirror.Failover, &web.Plan{
		Button: "Fail over", Destructive: true, Steps: t.cutoverSteps(), Note: expectedLoss(t.topics),
		Warnings: []string{
			"A failover does not wait for the source. Records that are not mirrored yet are lost, open transactions are aborted, and consumers may " +
				"process records again. If the source is available, promote instead.",
			finalWarning,
		},
	})
}

// expectedLoss describes the lag of the topics.
func expectedLoss(topics []mirrors.Topic) string {
	var records, ms, unknown int64
	for _, t := range topics {
		for _, p := range t.Partitions {
			if ms = max(ms, p.LagMs); p.LagRecords < 0 || p.LagMs < 0 {
				unknown++
			}
			if p.LagRecords >= 0 { // Unlike the lag, this includes the records that the source has already deleted.
				records += int64(max(0, p.SourceEndOffset-p.EndOffset))
			}
		}
	}
	text := fmt.Sprintf("Offsets that are known to be missing: %s. The source may have accepted more records since the last fetch.", widget.Grouped(records))
	if unknown > 0 {
		return fmt.Sprintf("%s Partitions whose lag is unknown: %d.", text, unknown)
	}
	return fmt.Sprintf("%s Lag in time: %s.", text, age(ms))
}
