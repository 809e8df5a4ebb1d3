//go:build processes

package torture

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"kvorum/integration/torture/mirrored"
	"kvorum/integration/torture/oracle"
	"kvorum/integration/torture/plan"
	"kvorum/integration/torture/site"
	"kvorum/integration/torture/steps"
	"kvorum/integration/torture/timeline"
	"kvorum/integration/torture/workload"
	"kvorum/internal/clock"
)

const (
	notConverged timeline.Check = "no-convergence"
	// convergeTimeout is how long the procedures and the recovery of the clusters may take after the end of a round.
	convergeTimeout = 6 * time.Minute
)

// run performs one job, in the process that has its own namespaces.
type run struct {
	job
	system    *steps.System
	workloads []workload.Workload
	leftovers oracle.Leftovers

	mu        sync.Mutex
	performed map[string]int
}

func (j job) perform(t *testing.T) {
	events := timeline.New(create(t, j.Dir, "timeline.txt"))
	events.Note("setup", "seed %d, %s, %+v", j.Plan.Seed, j.Binary, j.Plan.Layout)
	r := &run{job: j, performed: map[string]int{}}
	defer func() {
		writeJSON(t, filepath.Join(j.Dir, resultFile), result{events.Violations(), r.performed, events.Elapsed()})
	}()
	ctx, s := t.Context(), site.New(t, events, j.Dir, j.Binary)
	defer s.Close()
	defer site.Background(ctx, s.ExitOnSignal)()
	main := s.StartCluster(ctx, "main", j.Plan.Layout)
	r.system = &steps.System{Site: s, Main: main, Topics: workload.NewTopics(main, j.Plan.Seed), Previous: j.Previous}
	defer r.system.Topics.Close()
	r.leftovers.Cluster = main
	s.Must(site.RetryFor(ctx, time.Minute, r.converge))
	s.Must(r.system.CreateTopics(ctx))
	r.system.CrowdDisks()
	if j.Plan.Layout.Mirror {
		r.system.Mirror = mirrored.Start(ctx, main, j.Plan.Seed)
	}

	resources := &oracle.Resources{Site: s, Table: create(t, j.Dir, "resources.tsv")}
	r.workloads = append(r.newWorkloads(ctx), resources)
	for _, w := range r.workloads {
		defer site.Background(ctx, w.Run)()
	}
	r.audit(ctx) // Faults start once every client works, and the internal topics have their full replication factor.
	if r.playRounds(ctx) {
		resources.Conclude(main.Features())
	}
}

func (r *run) newWorkloads(ctx context.Context) []workload.Workload {
	topics := r.system.Topics
	events, history := topics.Named("events"), topics.Named("history")
	all := []workload.Workload{
		&workload.Transactions{Topics: topics}, &workload.Copier{Topics: topics, Topic: history},
		workload.NewGroup(topics, events, workload.Classic), workload.NewGroup(topics, history, workload.Consumer), workload.NewShares(ctx, topics, history),
		workload.NewAbandoned(topics, events), workload.NewTokens(topics), workload.NewQuotas(topics),
	}
	for _, c := range r.system.Clusters() {
		all = append(all, &oracle.HealthWatch{Cluster: c})
	}
	if r.system.Mirror != nil {
		all = append(all, r.system.Mirror)
	}
	return all
}

// playRounds continues after a violation for as long as the clusters converge, and reports whether they did.
func (r *run) playRounds(ctx context.Context) bool {
	events, saveDisks := r.system.Timeline, sync.OnceFunc(r.saveDisks)
	for _, round := range r.Plan.Rounds {
		if r.system.T.Failed() || r.Limit > 0 && events.Elapsed() > r.Limit {
			break
		}
		events.NextRound()
		if err := r.play(ctx, round); err != nil {
			events.Fail(notConverged, "%v", err)
			saveDisks()
			return false
		}
		if r.audit(ctx); len(events.Violations()) > 0 {
			saveDisks()
		}
		r.system.TidyTopics(ctx)
	}
	return true
}

// play performs the steps of a round, and waits until they have ended and the clusters have converged.
func (r *run) play(ctx context.Context, round plan.Round) error {
	ctx, cancel := context.WithTimeout(ctx, round.Length.Duration()+convergeTimeout)
	defer cancel()
	var running sync.WaitGroup
	nodes := r.system.Nodes()
	for _, step := range round.Steps {
		running.Go(func() {
			if clock.Sleep(ctx, step.At.Duration()) && r.system.Perform(ctx, step, nodes[step.Node%len(nodes)]) {
				r.mu.Lock()
				defer r.mu.Unlock()
				r.performed[step.Kind]++
			}
		})
	}
	clock.Sleep(ctx, round.Length.Duration())
	// A procedure can wait for a cluster that needs an operator.
	stopAttending := site.Background(ctx, func(attending context.Context) {
		for clock.Sleep(attending, 10*time.Second) {
			r.system.Timeline.Note("round", "waits for its steps (converged: %t)", r.converge(ctx) == nil)
		}
	})
	running.Wait()
	stopAttending()
	r.system.ResetNetwork()
	r.system.Timeline.Note("round", "all steps have ended")
	return site.Retry(ctx, func() error {
		if err := r.converge(ctx); err != nil {
			return err
		}
		return r.scrubDamaged(ctx)
	})
}

func (r *run) converge(ctx context.Context) error {
	var failures []error
	if r.system.Mirror != nil {
		failures = append(failures, r.system.Mirror.Converge(ctx))
	}
	for _, c := range r.system.Clusters() {
		if err := steps.Converge(ctx, c); err != nil {
			failures = append(failures, fmt.Errorf("%s: %w", c.Name, err))
		}
	}
	return errors.Join(failures...)
}

// scrubDamaged finds the damage that nothing has read yet. The next round may damage another node, and must not add to it.
func (r *run) scrubDamaged(ctx context.Context) error {
	for _, c := range r.system.Clusters() {
		if !c.Damaged() {
			continue
		}
		if scrub := c.Run(ctx, "cluster scrub"); scrub.Status != 0 && !c.Site.Predates(scrub) {
			return scrub.Err()
		}
		if err := steps.Converge(ctx, c); err != nil {
			return err
		}
	}
	return nil
}

func (r *run) audit(ctx context.Context) {
	sys := r.system
	load, err := os.ReadFile("/proc/loadavg")
	sys.Must(err)
	sys.Timeline.Note("audit", "starts, at a load average of %s", bytes.Fields(load)[0])
	var audits sync.WaitGroup
	audits.Go(func() { oracle.AuditReplicas(ctx, sys.Main, sys.Topics.All()) })
	audits.Go(func() { r.leftovers.Audit(ctx) })
	if sys.Main.Layout.Tiered {
		audits.Go(func() { oracle.AuditBucket(ctx, sys.Main, sys.Topics.All()) })
	}
	for _, w := range r.workloads {
		audits.Go(func() { w.Audit(ctx) })
	}
	audits.Wait()
	if err := site.RetryFor(ctx, convergeTimeout/2, r.converge); err != nil {
		sys.Timeline.Fail(notConverged, "after the audit: %v", err)
	}
	for _, c := range sys.Clusters() {
		c.Repaired()
	}
	sys.Timeline.Note("audit", "ends")
}

// saveDisks preserves the evidence of a violation, because the disks vanish with the namespaces.
func (r *run) saveDisks() {
	for _, n := range r.system.Nodes() {
		resume := n.Pause()
		for _, d := range n.Disks {
			if err := steps.CopyFiles(d.Dir, filepath.Join(n.Dir, "saved-"+filepath.Base(d.Dir))); err != nil {
				r.system.Timeline.Note("audit", "%v", err)
			}
		}
		resume()
	}
}

func create(t *testing.T, dir, name string) *os.File {
	f, err := os.Create(filepath.Join(dir, name))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	return f
}
