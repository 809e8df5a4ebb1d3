//go:build linux

// Package steps performs the faults and the operator actions of the torture test. Operator actions use only the manual's commands.
// Any step can overlap with any other that its class allows, so a command can fail, and can take effect although it has failed.
package steps

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/integration/torture/mirrored"
	"kvorum/integration/torture/plan"
	"kvorum/integration/torture/site"
	"kvorum/integration/torture/timeline"
	"kvorum/integration/torture/workload"
	"kvorum/internal/clock"
)

// Failed is the check that each procedure of the manual completes, at the latest when the faults have ended.
const Failed timeline.Check = "procedure"

// System is what the steps act on.
type System struct {
	*site.Site
	Main   *site.Cluster
	Topics *workload.Topics
	// Mirror is nil unless the layout has one.
	Mirror *mirrored.Pair
	// Previous is the binary of an earlier release, or empty.
	Previous string

	// These faults replace each other instead of adding up, so only one of each runs at a time.
	dnsFault, bucketFault, clockFault sync.Mutex
	// These actions do not overlap with themselves.
	restarting, renewing, missingPurge sync.Mutex
	lastTopic                          atomic.Int64
	disposables                        atomic.Int32 // the number of calls of nextDisposable

	mu         sync.Mutex
	rejections map[string][]time.Time // by kind of step, since its last success
}

// step is a plan.Step in progress.
type step struct {
	*System
	plan.Step
	// node can belong to any cluster.
	node *site.Node
	rand *rand.Rand
}

type kind struct {
	plan.Kind
	// run returns errSkipped if the step has had no effect. Any other error is a violation. The context ends some minutes after the round.
	run func(step, context.Context) error
}

var (
	errSkipped = errors.New("skipped")
	// errRejected is errSkipped for a command that has failed.
	errRejected = fmt.Errorf("%w after a failure", errSkipped)
)

// The faults of one round can make all commands fail, but a kind of step that fails this often and for this long without a success may be broken.
// It must then succeed at the latest when the faults have ended.
const rejectionLimit, rejectionPeriod = 10, 6 * time.Minute

var kinds = slices.Concat(
	processFaults,
	networkFaults,
	diskFaults,
	crowding,
	corruptions,
	topicActions,
	clusterActions,
	restarts,
	membershipChanges,
	recoveries,
	drills,
	mirrorActions,
)

// Kinds describes all steps to the generator.
func Kinds() (all []plan.Kind) {
	for _, k := range kinds {
		all = append(all, k.Kind)
	}
	return all
}

// Perform runs a step to its end, and reports whether it has had its effect.
func (sys *System) Perform(ctx context.Context, planned plan.Step, node *site.Node) bool {
	i := slices.IndexFunc(kinds, func(k kind) bool { return k.Name == planned.Kind })
	if i < 0 {
		sys.T.Errorf("the plan has a step of the unknown kind %q", planned.Kind)
		return false
	}
	s := step{sys, planned, node, planned.Rand()}
	err := kinds[i].run(s, ctx)
	for sys.alwaysRejected(planned.Kind, err) && clock.Sleep(ctx, 5*time.Second) {
		// A skipped attempt does not show that the step works. The node is chosen again, because it may have been retired.
		s.node = plan.Pick(s.rand, node.Cluster.Brokers()...)
		if again := kinds[i].run(s, ctx); errors.Is(again, errRejected) || !errors.Is(again, errSkipped) {
			err = again
		}
	}
	if err != nil && (!errors.Is(err, errSkipped) || ctx.Err() != nil && errors.Is(err, errRejected)) {
		sys.Timeline.Fail(Failed, "%s: %v", planned.Kind, err)
	} else if err != nil {
		s.note("is skipped")
	}
	return err == nil
}

// alwaysRejected records the result of a step.
func (sys *System) alwaysRejected(kind string, err error) bool {
	sys.mu.Lock()
	defer sys.mu.Unlock()
	if err == nil {
		delete(sys.rejections, kind)
	}
	if !errors.Is(err, errRejected) {
		return false
	}
	if sys.rejections == nil {
		sys.rejections = map[string][]time.Time{}
	}
	sys.rejections[kind] = append(sys.rejections[kind], time.Now())
	return len(sys.rejections[kind]) >= rejectionLimit && time.Since(sys.rejections[kind][0]) > rejectionPeriod
}

func (s step) note(format string, args ...any) { s.Timeline.Note(s.Kind, format, args...) }

// hold waits for the duration of a fault.
func (s step) hold(ctx context.Context, subject any) error {
	s.note("%v, for %vs", subject, s.For)
	clock.Sleep(ctx, s.For.Duration())
	s.note("ends: %v", subject)
	return nil
}

func (s step) oneIn(n int) bool { return s.rand.IntN(n) == 0 }

// try returns errRejected for a command that other faults may have prevented.
func try(result site.Result) error {
	if result.Status != 0 {
		return fmt.Errorf("%w: %w", errRejected, result.Err())
	}
	return nil
}

func tiered(l plan.Layout) bool { return l.Tiered }
