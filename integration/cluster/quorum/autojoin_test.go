//go:build processes

package quorum

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// TestAutoJoin checks that a controller with controller.quorum.auto.join.enable=true adds itself as a voter, and can be removed again.
func TestAutoJoin(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	s := startQuorum(ctx, t, 1, "4.4")
	s.Quorum.Active(ctx, t)
	s.node(0).Properties["controller.quorum.auto.join.enable"] = "true" // Nodes that join later inherit this config.
	s.Quorum.Join(ctx, t, 2)
	start := time.Now()
	s.WaitUntil("the new controller is a voter", func() bool { return slices.Equal(s.voters(), []int32{1, 2}) })
	t.Logf("the controller became a voter after %v", time.Since(start).Round(time.Millisecond))
	s.decommission(2)
	s.node(0).Stop(t)
}

// TestAutoJoinReplacesALostDisk reformats a voter. The new directory must replace the old one in the quorum without an operator.
func TestAutoJoinReplacesALostDisk(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	s := startCluster(ctx, t)
	lost := s.node(2)
	old := s.status(lost.ID).directory(lost.ID)
	lost.Kill()
	s.loseDisk(lost)
	lost.Properties["controller.quorum.auto.join.enable"] = "true"
	lost.Format(ctx, t, s.Quorum.ClusterID, "--no-initial-controllers")
	lost.Start(t)
	s.WaitUntil("the new directory is a voter", func() bool {
		status, err := s.describeQuorum()
		return err == nil && status.directory(lost.ID) != old && status.directory(lost.ID) != ""
	})
	s.node(0).Kill()
	s.create("needs-the-new-voter")
}

// decommission removes a controller from the quorum and stops it permanently. A second removal then unregisters it.
func (s *operator) decommission(id int32) {
	s.t.Helper()
	remove := s.changeCommand("remove", id)
	if out, code := s.run(remove...); code != 0 || !strings.Contains(out, "removed: safe to stop") {
		s.t.Fatalf("exit status %d\n%s", code, out)
	}
	gone := s.node(int(id) - 1)
	s.expectFailure([]string{"is still running"}, remove...)
	gone.Stop(s.t)
	gone.Start(s.t) // It must not rejoin automatically.
	gone.WaitReady(s.ctx, s.t)
	s.expectFailure([]string{"is still running"}, remove...)
	gone.Stop(s.t)
	s.WaitUntil("the quorum notices that the controller has stopped", func() bool {
		out, code := s.run(append(remove, "--dry-run")...)
		return code == 0 && strings.Contains(out, "would be removed and unregistered")
	})
	if out, code := s.run(remove...); code != 0 || !strings.Contains(out, "removed and unregistered") {
		s.t.Fatalf("exit status %d\n%s", code, out)
	}
	s.expectFailure([]string{fmt.Sprintf("no controller %d", id)}, remove...)
}
