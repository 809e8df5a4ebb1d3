package cutover

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin"
	"kvorum/admin/connection"
	"kvorum/admin/mirrors"
	"kvorum/internal/backoff"
	"kvorum/internal/clock"
	"kvorum/protocol/mirror"
)

// The source's end offsets must not change during the quiet period. The period doubles after each failed check, because a source that
// has just received writes needs more evidence, and because each check costs the source several requests.
var quietPeriod = backoff.Schedule{Initial: 400 * time.Millisecond, Max: 1600 * time.Millisecond}

var errTopicAdded = errors.New("the mirror has added a topic since the checks")

// Promotion specifies a planned cutover.
type Promotion struct {
	Mirror string
	// Topics is empty to promote the whole mirror, which then adds no more topics.
	Topics []string
	// AllowActiveGroups accepts groups that have members at the source, or whose offsets were not copied.
	AllowActiveGroups bool
	// Source is a client for the source cluster, or nil. With it, the result shows whether the source has records beyond the stop points.
	Source *admin.Cluster
	// DenyWrites creates ACLs at the source that deny writes to the topics. It requires Source.
	DenyWrites bool
	// Timeout limits the wait for readiness, and separately the wait for the sealing.
	Timeout  time.Duration
	Progress Progress
}

// pending returns the selected topics that are still being mirrored.
func (p *Promotion) pending(m *mirrors.Mirror) ([]mirrors.Topic, error) {
	topics, err := m.Select(p.Topics)
	return inPhase(topics, mirror.Mirroring), err
}

// started reports whether nothing is left to check. A whole mirror without pending topics still needs the checks, because the source may have topics
// that the mirror has not created yet.
func (p *Promotion) started(m *mirrors.Mirror, pending []mirrors.Topic) bool {
	return len(pending) == 0 && (len(p.Topics) > 0 || m.Ended)
}

// Check makes the checks of a promotion once, which takes the quiet period. It copies the group offsets, as the mirror does periodically, and changes
// nothing else. It requires ALTER on the cluster.
func Check(ctx context.Context, c connection.Cluster, p Promotion) (*Readiness, error) {
	checker := checker{c: c, p: &p}
	_, readiness, err := checker.check(ctx)
	return readiness, err
}

// checker repeats the checks of a promotion. The end offsets of one check are the baseline of the next check.
type checker struct {
	c       connection.Cluster
	p       *Promotion
	checks  int // the number of quiet periods that have passed
	earlier *mirror.SyncResult
}

// check returns the readiness, and the description of the mirror that it applies to.
func (k *checker) check(ctx context.Context) (*mirrors.Mirror, *Readiness, error) {
	m, err := mirrors.Get(ctx, k.c, k.p.Mirror)
	if err != nil {
		return nil, nil, err
	}
	topics, err := k.p.pending(m)
	if err != nil {
		return nil, nil, err
	}
	if k.p.started(m, topics) {
		return m, &Readiness{Blockers: []Blocker{}}, nil
	}
	if blockers := operatorBlockers(m, topics); len(blockers) > 0 {
		return m, &Readiness{Blockers: blockers}, nil
	}
	req := mirror.SyncRequest{Mirror: m.Name}
	if len(k.p.Topics) > 0 {
		req.Topics = mirrors.Names(topics)
	}
	if k.earlier == nil {
		if k.earlier, err = m.SyncNow(ctx, k.c, req); err != nil {
			return nil, nil, err
		}
	}
	if !clock.Sleep(ctx, quietPeriod.Delay(k.checks+1)) {
		return nil, nil, ctx.Err()
	}
	o := observation{earlier: k.earlier.Ends, whole: len(k.p.Topics) == 0}
	if o.sync, err = m.SyncNow(ctx, k.c, req); err != nil {
		return nil, nil, err
	}
	k.earlier, k.checks = o.sync, k.checks+1
	if o.mirror, err = mirrors.Get(ctx, k.c, m.Name); err != nil {
		return nil, nil, err
	}
	if o.topics, err = k.p.pending(o.mirror); err != nil {
		return nil, nil, err
	}
	return o.mirror, o.readiness(k.p.AllowActiveGroups), nil
}

// Promote waits until the topics can be promoted without loss, seals them, and waits until they accept writes. If the checks do not pass in time, the
// error is a *NotReadyError, and the ACLs that this call has created are deleted. The result is never nil, and shows what remains changed after an error.
// After a success, the caller must call the result's CheckWritable and CheckLossless.
func Promote(ctx context.Context, c connection.Cluster, p Promotion) (*Result, error) {
	result := newResult(p.Mirror)
	m, err := current(ctx, c, p.Mirror, p.Timeout)
	if err != nil {
		return result, err
	}
	topics, err := p.pending(m)
	if err != nil {
		return result, err
	}
	if blockers := operatorBlockers(m, topics); len(blockers) > 0 && !p.started(m, topics) {
		result.Blockers = blockers
		return result, &NotReadyError{p.Mirror, blockers}
	}
	var denial denial
	if p.DenyWrites {
		err = denial.create(ctx, p.Source, mirrors.Names(topics))
		result.Denied, result.Warnings = denial.topics, denial.warnings
	}
	var checked *mirrors.Mirror
	if err == nil {
		checked, err = p.start(ctx, c, result)
	}
	switch {
	case err != nil && checked != nil:
		return result, fmt.Errorf("the promotion of mirror %s may have started; repeat the command: %w", p.Mirror, err)
	case err != nil:
		if failed := denial.undo(ctx, p.Source); failed != nil {
			return result, errors.Join(err, failed)
		}
		result.Denied = denial.topics
		return result, err
	}
	if err := result.awaitSealing(ctx, c, p.Topics, p.Timeout, p.Progress); err != nil {
		return result, err
	}
	if p.Source != nil {
		result.readSourceEnds(ctx, p.Source)
	}
	result.compareWith(checked)
	return result, nil
}

// start repeats the checks until they pass, and then asks the controller to seal the topics. checked is the description that has passed the checks.
// It is nil only if the sealing has certainly not started.
func (p *Promotion) start(ctx context.Context, c connection.Cluster, result *Result) (checked *mirrors.Mirror, _ error) {
	checker := checker{c: c, p: p}
	done, err := poll(ctx, p.Timeout, func(ctx context.Context) (bool, error) {
		m, readiness, err := checker.check(ctx)
		if err != nil {
			p.Progress.retrying(ctx, err)
			return false, err
		}
		if result.Readiness = *readiness; len(readiness.Blockers) > 0 {
			p.Progress.report("waiting for " + firstOf(readiness.Blockers))
			return needsOperator(readiness.Blockers), nil
		}
		// A failed request is not simply repeated, because the checks are out of date by then.
		change := mirror.Change{Action: mirror.Promote, Mirror: p.Mirror, Topics: p.Topics}
		if len(p.Topics) == 0 {
			change.Checked = mirrors.Names(m.TopicStatuses)
		}
		if err = mirrors.Alter(ctx, c, change); errors.Is(err, kerr.InvalidUpdateVersion) {
			return false, errTopicAdded
		}
		if !permanent(err) {
			checked = m
		}
		return true, err
	})
	switch {
	case !done && ctx.Err() != nil:
		return checked, errors.New("interrupted before the promotion was confirmed")
	case !permanent(err) && len(result.Blockers) > 0:
		return checked, &NotReadyError{p.Mirror, result.Blockers}
	case !done:
		return checked, fmt.Errorf("promote mirror %s: %w", p.Mirror, err)
	}
	return checked, nil
}
