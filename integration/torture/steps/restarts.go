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
	"strings"
	"syscall"
	"time"

	"kvorum/integration/torture/plan"
	"kvorum/integration/torture/site"
	"kvorum/internal/clock"
)

var restarts = []kind{
	{plan.Kind{Name: "rolling-restart", Weight: 1, Longest: 1, Restarts: true}, step.rollingRestart},
	{plan.Kind{Name: "downgrade", Class: plan.Exclusive, Weight: 5, Longest: 1}, inTurn(step.downgrade)},
}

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

// downgrade starts the earlier release on one broker, although check-downgrade objects. That release must exit, and leave the data to the current one.
func (s step) downgrade(ctx context.Context) error {
	if s.Previous == "" {
		return errSkipped
	}
	if err := cmp.Or(s.awaitHealthy(ctx), s.awaitObjection(ctx)); err != nil {
		return err
	}
	n := plan.Pick(s.rand, s.Main.Brokers()...)
	configs := s.ReadProperties(filepath.Join(n.Dir, "server.properties"))
	var notRefused error
	err := s.inMaintenance(ctx, n, func() {
		defer restartWith(n, s.Binary, configs)
		s.startPrevious(ctx, n)
		notRefused = awaitRefusal(ctx, n)
	})
	return cmp.Or(notRefused, err)
}

// unsafeDowngrade is the exit status with which check-downgrade reports a feature that the release lacks.
const unsafeDowngrade = 2

// awaitObjection repeats check-downgrade until it reports that a downgrade to the earlier release is not safe.
func (s step) awaitObjection(ctx context.Context) error {
	var previous struct{ Version string }
	out, err := exec.Command(s.Previous, "version", "-o", "json").Output()
	s.Must(cmp.Or(err, json.Unmarshal(out, &previous)))
	return site.Retry(ctx, func() error {
		if result := s.Main.Run(ctx, "cluster features check-downgrade %s", previous.Version); result.Status != unsafeDowngrade {
			return cmp.Or(result.Err(), fmt.Errorf("check-downgrade does not object to %s:\n%s", previous.Version, result.Stdout))
		}
		return nil
	})
}

var unknownConfig = regexp.MustCompile(`line \d+: (?:unknown \w+ )?([\w.]+)`)

// startPrevious restarts a node with the earlier release, and without the configs that this release lacks.
func (s step) startPrevious(ctx context.Context, n *site.Node) {
	info, removed := exec.CommandContext(ctx, s.Previous, "storage", "info", "-c", "server.properties"), map[string]string{}
	info.Dir = n.Dir
	if out, err := info.CombinedOutput(); err != nil {
		for _, match := range unknownConfig.FindAllStringSubmatch(string(out), -1) {
			removed[match[1]] = ""
		}
	}
	n.Damaged.Store(true) // Only a damaged node may exit by itself.
	n.TakeRefusal()
	restartWith(n, s.Previous, removed)
}

// awaitRefusal waits until a node has exited because of the release marks in its log directories.
func awaitRefusal(ctx context.Context, n *site.Node) error {
	return site.Retry(ctx, func() error {
		if message := n.TakeRefusal(); !strings.Contains(message, "data-needs-a-release-after") {
			return fmt.Errorf("the release marks have not stopped the earlier release on %v, whose last error is %q", n, message)
		}
		return nil
	})
}
