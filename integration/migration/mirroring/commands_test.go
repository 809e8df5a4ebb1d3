//go:build processes

package mirroring

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"strings"

	"kvorum/admin/mirrors"
	"kvorum/protocol/mirror"
)

// statusProblem is the exit status of a command that has found a problem, such as an unhealthy mirror or a promotion that is not ready.
const statusProblem = 2

// link is a mirror, which the operator manages from the destination's shell.
type link struct {
	name                string
	source, destination *site
	createFlags         string
}

// line returns the command line of a subcommand. The shell replaces itself with the command, so that canceling it kills the command.
func (l *link) line(subcommand string, flags ...string) string {
	return fmt.Sprintf("exec kvorum mirror %s %s %s", subcommand, l.name, strings.Join(flags, " "))
}

// run runs a subcommand, and returns its output and exit status.
func (l *link) run(ctx context.Context, subcommand string, flags ...string) (out string, status int) {
	out, err := l.destination.shell.Run(ctx, l.line(subcommand, flags...))
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) {
		return out, exit.ExitCode()
	} else if err != nil {
		return err.Error(), -1
	}
	return out, 0
}

// expect runs a subcommand once, checks its exit status, and returns its output.
func (l *link) expect(want int, subcommand string, flags ...string) string {
	t := l.destination.t
	t.Helper()
	out, status := l.run(t.Context(), subcommand, flags...)
	if status != want {
		t.Fatalf("%s exits with status %d, want %d:\n%s", l.line(subcommand, flags...), status, want, out)
	}
	return out
}

// repeat runs a subcommand until it succeeds.
func (l *link) repeat(subcommand string, flags ...string) {
	l.destination.t.Helper()
	l.destination.Eventually(subcommand+" to succeed", func(ctx context.Context) error {
		_, err := l.destination.shell.Run(ctx, l.line(subcommand, flags...))
		return err
	})
}

// credentials returns the flag with which a command or a mirror connects to the source.
func (l *link) credentials() string {
	if l.source.credentials == "" {
		return ""
	}
	return "--source-config " + l.source.credentials
}

// selecting returns the flags of `mirror create`.
func (l *link) selecting(pattern string) string {
	return fmt.Sprintf("--source %s --topics '%s' %s %s", strings.Join(l.source.endpoints, ","), pattern, l.credentials(), l.createFlags)
}

// create creates the mirror. It waits for the preflight first, because the source's brokers learn of new users and ACLs asynchronously.
func (l *link) create(pattern string) {
	l.destination.t.Helper()
	l.repeat("create", l.selecting(pattern), "--dry-run")
	l.expect(0, "create", l.selecting(pattern))
}

func (l *link) status(ctx context.Context) (*mirrors.Mirror, error) {
	out, _ := l.run(ctx, "status", "-o json")
	m := new(mirrors.Mirror)
	if err := json.NewDecoder(strings.NewReader(out[max(0, strings.Index(out, "{")):])).Decode(m); err != nil {
		return nil, fmt.Errorf("decode the status: %w\n%s", err, out)
	}
	return m, nil
}

// awaitStatus waits until the status of a topic's partitions meets a condition, and returns that status.
func (l *link) awaitStatus(topic, condition string, met func([]mirrors.Partition) bool) (partitions []mirrors.Partition) {
	l.destination.t.Helper()
	l.destination.Eventually(fmt.Sprintf("the status of %s to show %s", topic, condition), func(ctx context.Context) error {
		m, err := l.status(ctx)
		if err != nil {
			return err
		}
		for _, status := range m.TopicStatuses {
			if partitions = status.Partitions; status.Name == topic && met(partitions) {
				return nil
			}
		}
		text, err := json.Marshal(m)
		return errors.Join(fmt.Errorf("the status is %s", text), err)
	})
	return partitions
}

// awaitState waits until the first n partitions of a topic are in a state.
func (l *link) awaitState(topic string, n int, state mirror.State) []mirrors.Partition {
	l.destination.t.Helper()
	return l.awaitStatus(topic, "the state "+string(state), func(partitions []mirrors.Partition) bool {
		for _, p := range partitions[:n] {
			if p.State != state {
				return false
			}
		}
		return true
	})
}

// logStatusOnFailure adds the mirror's last status to the output of a failed test.
func (l *link) logStatusOnFailure() {
	t := l.destination.t
	t.Cleanup(func() {
		if t.Failed() {
			out, _ := l.run(context.WithoutCancel(t.Context()), "status", "--partitions")
			t.Logf("status of the mirror %s:\n%s", l.name, out)
		}
	})
}
