package replace

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
)

// TestAutoJoin: a controller that may do so asks for its vote by itself. It can leave again.
func TestAutoJoin(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	s := &story{t: t, ctx: ctx, q: cluster.StartKvorum(ctx, t, cluster.Options{Size: 1, ReleaseVersion: "4.4"})}
	s.q.Active(ctx, t)
	s.node(0).Properties["controller.quorum.auto.join.enable"] = "true" // for those that follow it
	s.q.Join(ctx, t, 2)
	began := time.Now()
	s.wait("a vote for the new controller", func() bool { return slices.Equal(s.voters(), []int32{1, 2}) })
	t.Logf("it had one after %v", time.Since(began).Round(time.Millisecond))
	s.leaves(2)
	s.node(0).Stop(t)
}

// TestAutoJoinReplacesALostDisk formats a voter again. It takes the place of its old directory without an operator.
func TestAutoJoinReplacesALostDisk(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	s := begin(ctx, t)
	lost := s.node(2)
	old := s.status(lost.ID).directory(lost.ID)
	lost.Kill()
	s.loseDisk(lost)
	lost.Properties["controller.quorum.auto.join.enable"] = "true"
	lost.Format(ctx, t, s.q.ClusterID, "--no-initial-controllers")
	lost.Start(t)
	s.wait("the new directory votes", func() bool {
		status, err := s.ask()
		return err == nil && status.directory(lost.ID) != old && status.directory(lost.ID) != ""
	})
	s.node(0).Kill()
	s.create("needs-the-new-voter")
}

// leaves removes a controller and stops it for good. The cluster forgets it with the second removal.
func (s *story) leaves(id int32) {
	s.t.Helper()
	remove := s.changing("remove", id)
	if out, code := s.run(remove...); code != 0 || !strings.Contains(out, "removed: it may be stopped") {
		s.t.Fatalf("exit code %d\n%s", code, out)
	}
	gone := s.node(int(id) - 1)
	s.refused([]string{"still runs"}, remove...)
	gone.Stop(s.t)
	gone.Start(s.t) // it does not ask for a vote again
	gone.WaitReady(s.ctx, s.t)
	s.refused([]string{"still runs"}, remove...)
	gone.Stop(s.t)
	s.wait("the quorum misses it", func() bool {
		out, code := s.run(append(remove, "--dry-run")...)
		return code == 0 && strings.Contains(out, "would be removed and unregistered")
	})
	if out, code := s.run(remove...); code != 0 || !strings.Contains(out, "removed and unregistered") {
		s.t.Fatalf("exit code %d\n%s", code, out)
	}
	s.refused([]string{fmt.Sprintf("no controller %d", id)}, remove...)
}
