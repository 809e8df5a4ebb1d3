//go:build processes && linux

package failover

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"kvorum/internal/testkit/testrepo"
)

// Parts of the nodes' log messages.
const (
	fencingMessage        = "fencing broker "
	demotingMessage       = "demoting broker "
	slowFollowerMessage   = "removing a slow follower"
	sessionExpiredMessage = "no heartbeat for"
)

// note records an event of the test, for comparison with the node logs.
func (b *testbed) note(format string, args ...any) {
	b.events = append(b.events, timestamp(time.Now())+" "+fmt.Sprintf(format, args...))
}

func timestamp(at time.Time) string { return at.Format("15:04:05.000") }

func (b *testbed) readLog(m *machine) []byte {
	if m.Process() == nil {
		return nil
	}
	text, err := os.ReadFile(m.Process().Log())
	if err != nil {
		b.t.Error(err)
	}
	return text
}

// checkNotLogged fails the test for each line of a node's log that contains the message.
func (b *testbed) checkNotLogged(message string) {
	b.t.Helper()
	for _, m := range b.machines {
		for line := range bytes.Lines(b.readLog(m)) {
			if bytes.Contains(line, []byte(message)) {
				b.t.Errorf("node %d logged: %s", m.id, bytes.TrimSpace(line))
			}
		}
	}
}

// saveLogs copies the logs of a failed or slow round to a new directory in KVORUM_LOGS.
func (b *testbed) saveLogs() {
	if !b.t.Failed() && !b.keepLogs {
		return
	}
	root := cmp.Or(os.Getenv("KVORUM_LOGS"), testrepo.Path(".cache", "failover"))
	dir := filepath.Join(root, time.Now().Format("20060102-150405-")+strings.ReplaceAll(b.t.Name(), "/", "-"))
	err := errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, "events.log"), []byte(b.timeline()), 0o644))
	for _, m := range b.machines {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, fmt.Sprintf("node-%d.log", m.id)), b.readLog(m), 0o644))
	}
	if err != nil {
		b.t.Errorf("save the logs: %v", err)
	}
	b.t.Logf("logs saved in %s", dir)
}

// timeline merges the events of the test and of its probes.
func (b *testbed) timeline() string {
	events := slices.Clone(b.events)
	if b.load != nil {
		for _, p := range b.load.probes {
			events = append(events, p.events...) // The probes have stopped.
		}
	}
	slices.Sort(events)
	return strings.Join(events, "\n") + "\n"
}
