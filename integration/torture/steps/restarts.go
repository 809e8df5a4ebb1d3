//go:build linux

package steps

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"
	"time"

	"kvorum/integration/torture/age"
	"kvorum/integration/torture/plan"
	"kvorum/integration/torture/site"
	"kvorum/internal/clock"
)

var restarts = []kind{
	{plan.Kind{Name: "rolling-restart", Weight: 1, Longest: 1, Restarts: true}, step.rollingRestart},
	{plan.Kind{Name: "downgrade", Class: plan.Exclusive, Weight: 5, Longest: 30, Excludes: needCurrentRelease}, inTurn(step.downgrade)},
}

// needCurrentRelease lists the steps whose checks rest on the deletion guarantee, or on a promotion's reset of the producers. It also lists those that
// create topics, because the cluster has no replication config, and release 0.10.0 then creates one replica.
var needCurrentRelease = []string{"retention", "trim", "recreate", "undelete", "mirror-pause", "mirror-outage", "mirror-promote", "mirror-failover"}

// hasTime reports whether a procedure may start, or continue with another node. The rest of the round's time is for completing what has been started.
func hasTime(ctx context.Context) bool {
	deadline, limited := ctx.Deadline()
	return !limited || time.Until(deadline) > 320*time.Second
}

// inTurn runs a procedure that changes the nodes of the main cluster when the previous one has ended.
func inTurn(procedure func(step, context.Context) error) func(step, context.Context) error {
	return func(s step, ctx context.Context) error {
		s.restarting.Lock()
		defer s.restarting.Unlock()
		return s.thenHealthy(ctx, procedure)
	}
}

// ifIdle is inTurn for harmless steps, which are too many to wait for each other.
func ifIdle(procedure func(step, context.Context) error) func(step, context.Context) error {
	return func(s step, ctx context.Context) error {
		if !s.restarting.TryLock() {
			return errSkipped
		}
		defer s.restarting.Unlock()
		return s.thenHealthy(ctx, procedure)
	}
}

func (s step) thenHealthy(ctx context.Context, procedure func(step, context.Context) error) error {
	if !hasTime(ctx) {
		return errSkipped
	}
	if nodes := s.Main.Nodes(); !slices.Contains(nodes, s.node) {
		s.node = plan.Pick(s.rand, nodes...)
	}
	if err := procedure(s, ctx); err != nil {
		return err
	}
	return s.awaitHealthy(ctx)
}

func (s step) awaitHealthy(ctx context.Context) error {
	return site.Retry(ctx, func() error {
		h := s.Main.Health(ctx)
		return cmp.Or(attendLosses(ctx, s.Main, h), h.Err())
	})
}

// restartOrder returns the dedicated controllers, and then the brokers.
func (s step) restartOrder() []*site.Node {
	return append(s.withRoles(site.Controller), s.Main.Brokers()...)
}

func (s step) withRoles(roles site.Roles) []*site.Node {
	return slices.DeleteFunc(s.Main.Nodes(), func(n *site.Node) bool { return n.Roles != roles })
}

// rollingRestart gives way to any other procedure between two nodes, because a round has no time for both.
func (s step) rollingRestart(ctx context.Context) error {
	for _, n := range s.restartOrder() {
		if err := s.awaitHealthy(ctx); err != nil {
			return err
		}
		if !hasTime(ctx) || !s.restarting.TryLock() {
			return errSkipped
		}
		err := errSkipped
		if slices.Contains(s.Main.Nodes(), n) {
			err = s.inMaintenance(ctx, n, func() { n.Stop(syscall.SIGTERM)() })
		}
		if s.restarting.Unlock(); err != nil {
			return err
		}
	}
	return nil
}

// inMaintenance surrounds the restart of one node with the commands of docs/operate/rolling-upgrade.md.
func (s step) inMaintenance(ctx context.Context, n *site.Node, restart func()) error {
	if n.Roles == site.Controller {
		restart()
		clock.Sleep(ctx, 11*time.Second) // A stopped controller counts as caught up for 10 seconds.
		return site.Retry(ctx, func() error { return s.Main.Query(ctx, "quorum status").Err() })
	}
	if err := s.Main.Persist(ctx, "cluster maintenance start --broker %d", n.ID); err != nil {
		return err
	}
	restart()
	return s.Main.Persist(ctx, "cluster maintenance stop --broker %d --when-healthy", n.ID)
}

func restartWith(n *site.Node, binary string, configs map[string]string) {
	defer n.Stop(syscall.SIGTERM)()
	n.SetBinary(binary)
	n.Configure(configs)
}

// downgrade rolls one node or all of them back to the earlier release, and forward again. If check-downgrade objects, it tries one broker anyway.
func (s step) downgrade(ctx context.Context) error {
	if s.Previous == "" {
		return errSkipped
	}
	// Under Apache Kafka's rules, the operator must retain tombstones for as long as a replica can be away.
	const lag = "log.cleaner.min.compaction.lag.ms"
	if err := cmp.Or(s.Main.Persist(ctx, "cluster config set %s=%d", lag, 3*age.Week.Milliseconds()), s.awaitHealthy(ctx)); err != nil {
		return err
	}
	err := s.rollBackAndForth(ctx)
	return cmp.Or(err, s.Main.Persist(ctx, "cluster config delete %s", lag))
}

func (s step) rollBackAndForth(ctx context.Context) error {
	defer s.Main.SuspendProblems()() // The earlier release reports fewer of them.
	check, err := s.checkDowngrade(ctx)
	if err != nil {
		return err
	}
	nodes := plan.Pick(s.rand, []*site.Node{s.node}, s.restartOrder())
	if check.Status == unsafeDowngrade {
		nodes = []*site.Node{plan.Pick(s.rand, s.Main.Brokers()...)}
	}
	var upgrades []func() error
	refused := false
	for _, n := range nodes {
		configs := s.ReadProperties(filepath.Join(n.Dir, "server.properties"))
		upgrade := func() { restartWith(n, s.Binary, configs) }
		if err = s.inMaintenance(ctx, n, func() { refused = s.startPrevious(ctx, n, upgrade) }); err != nil || refused {
			break
		}
		upgrades = append(upgrades, func() error { return s.inMaintenance(ctx, n, upgrade) })
		if !hasTime(ctx) {
			break
		}
	}
	if err == nil {
		err = cmp.Or(s.judgeRefusal(ctx, check, refused), s.hold(ctx, nodes[:len(upgrades)]))
	}
	for _, upgrade := range upgrades {
		err = cmp.Or(err, upgrade())
	}
	return err
}

// unsafeDowngrade is the exit status with which check-downgrade reports a feature that the release lacks.
const unsafeDowngrade = 2

func (s step) checkDowngrade(ctx context.Context) (result site.Result, err error) {
	var previous struct{ Version string }
	out, err := exec.Command(s.Previous, "version", "-o", "json").Output()
	s.Must(cmp.Or(err, json.Unmarshal(out, &previous)))
	err = site.Retry(ctx, func() error {
		if result = s.Main.Run(ctx, "cluster features check-downgrade %s", previous.Version); result.Status == unsafeDowngrade || s.Predates(result) {
			return nil
		}
		return result.Err()
	})
	return result, err
}

// judgeRefusal requires that check-downgrade has predicted the outcome, unless another step has changed the features in use since.
func (s step) judgeRefusal(ctx context.Context, before site.Result, refused bool) error {
	if s.Predates(before) || refused == (before.Status == unsafeDowngrade) {
		return nil
	}
	if after, err := s.checkDowngrade(ctx); err != nil || after.Status != before.Status {
		return err
	}
	return fmt.Errorf("check-downgrade exits with status %d, but the earlier release was refused: %t\n%s", before.Status, refused, before.Stdout)
}

var (
	refusedRelease = regexp.MustCompile(`DO-NOT-REMOVE|UNSUPPORTED_VERSION`)
	unknownConfig  = regexp.MustCompile(`line \d+: (?:unknown \w+ )?([\w.]+)`)
)

// startPrevious waits until the earlier release either serves, or is refused. In that case, it installs the later one again.
func (s step) startPrevious(ctx context.Context, n *site.Node, upgrade func()) (refused bool) {
	info, removed := exec.CommandContext(ctx, s.Previous, "storage", "info", "-c", "server.properties"), map[string]string{}
	info.Dir = n.Dir
	if out, err := info.CombinedOutput(); err != nil {
		for _, match := range unknownConfig.FindAllStringSubmatch(string(out), -1) {
			removed[match[1]] = ""
		}
	}
	n.Damaged.Store(true) // The node may exit, and its logs lack some checksums until they are scrubbed.
	n.TakeRefusal()
	restartWith(n, s.Previous, removed)
	for clock.Sleep(ctx, 2*time.Second) {
		if refusedRelease.MatchString(n.TakeRefusal()) {
			upgrade()
			return true
		}
		if h := s.Main.Health(ctx); h.Healthy && (n.Roles == site.Controller || slices.Contains(h.Brokers, n.ID)) {
			break
		}
	}
	return false
}
