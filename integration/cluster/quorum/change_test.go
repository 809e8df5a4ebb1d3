//go:build processes

package quorum

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
	"kvorum/internal/testkit/testseeds"
)

// TestAddAndRemoveControllers grows a quorum of combined nodes from one voter to three and shrinks it again under load, killing a node during each
// change. If KVORUM_ROUNDS is set, the quorum grows to five voters that many times, and the changes alternate between kvorum's command and Apache
// Kafka's tool.
func TestAddAndRemoveControllers(t *testing.T) {
	rounds, size, kit := 1, 3, (*peer.Kit)(nil)
	if n := cluster.EnvInt(t, "KVORUM_ROUNDS", 0); n > 0 {
		rounds, size, kit = n, 5, peer.Require(t, peer.V43)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Duration(9+rounds)*time.Minute)
	defer cancel()
	s := newOperator(ctx, t, cluster.StartCombined(ctx, t, 1, nil))
	first := s.Nodes[0]
	s.healthy()
	s.expectFailure([]string{"start it first"}, s.changeCommand("add", 2)...)
	s.expectFailure([]string{"is the only voter"}, s.changeCommand("remove", 1)...)
	ids, brokers := []int32{1}, []string{first.Client}
	for id := int32(2); id <= int32(size); id++ {
		ids, brokers = append(ids, id), append(brokers, s.join(id).Client)
	}
	l := s.startLoad(ids, brokers)
	awaitProgress := func() {
		t.Helper()
		s.awaitProgress("topics are created", &l.Created, time.Now())
		s.awaitProgress("records are written", &l.Written, time.Now())
	}
	awaitProgress()

	turn := 0
	change := func(verb string, id int32) {
		t.Helper()
		by := kit
		if turn%2 == 0 {
			by = nil
		}
		s.changeWhileOneDies(by, verb, id, turn)
		awaitProgress()
		turn++
	}
	for range rounds {
		for id := int32(1); id <= int32(size); id++ {
			if !slices.Contains(s.voters(), id) {
				change("add", id)
			}
		}
		for voters := s.voters(); len(voters) > 1; voters = s.voters() {
			id := voters[testseeds.Shared.IntN(len(voters))]
			if turn%3 == 0 { // Remove the active controller, so that another one must take over.
				id = s.node(s.Quorum.Active(ctx, t)).ID
			}
			change("remove", id)
		}
	}

	last := s.node(int(s.voters()[0]) - 1)
	last.Kill()
	cluster.StartReady(ctx, t, last)
	awaitProgress()
	l.Finish()
	l.Check(ctx, t, brokers, waitTimeout)
	made, _, records := l.History.Counts()
	t.Logf("%d topics created, %d records acknowledged", made, records)
	if n := l.Failed.Load(); n > 0 {
		t.Errorf("%d records failed", n)
	}
	for _, c := range s.Quorum.Controllers {
		if c != last {
			c.Stop(t)
		}
	}
	last.Stop(t) // Stop it last, because the other brokers need it for their controlled shutdown.
}

// voters waits until the quorum is healthy and returns the IDs of its voters.
func (s *operator) voters() (ids []int32) {
	s.t.Helper()
	s.WaitUntil("the quorum is healthy", func() bool {
		q, err := s.describeQuorum()
		ids = nil
		for _, v := range q.Voters {
			ids = append(ids, v.ID)
		}
		return err == nil && len(ids) > 0
	})
	return ids
}

// join starts a node and waits until it is an observer of the quorum.
func (s *operator) join(id int32) *cluster.Node {
	s.t.Helper()
	n := s.Quorum.Join(s.ctx, s.t, id)
	s.WaitUntil(n.String()+" is an observer", func() bool {
		_, code := s.run(append(s.changeCommand("add", id), "--dry-run")...)
		return code == 0
	})
	return n
}

// changeCommand returns the arguments of the command that adds or removes a voter.
func (s *operator) changeCommand(verb string, id int32) []string {
	return []string{"quorum", verb, fmt.Sprint(id), "--bootstrap-controller", strings.Join(s.Quorum.Addresses, ",")}
}

// changeWhileOneDies adds or removes a controller with kvorum's command or Apache Kafka's tool. At a random time during the change, it kills and
// restarts a node: the affected controller, the active controller or a random one.
func (s *operator) changeWhileOneDies(kit *peer.Kit, verb string, id int32, turn int) {
	s.t.Helper()
	victim := s.node(int(id) - 1)
	switch turn % 3 {
	case 1:
		victim = s.node(s.Quorum.Active(s.ctx, s.t))
	case 2:
		victim = s.node(testseeds.Shared.IntN(len(s.Quorum.Controllers)))
	}
	var wait func() (string, int)
	if kit == nil {
		wait = s.launch(s.changeCommand(verb, id)...)
	} else {
		wait = s.launchTool(kit, verb, s.node(int(id)-1))
	}
	start, pause := time.Now(), testseeds.Duration(1500*time.Millisecond)
	time.Sleep(pause) // Kill at a random time.
	victim.Kill()
	victim.Start(s.t)
	out, code := wait()
	what := fmt.Sprintf("%s %d with %s, with %s killed after %v", verb, id, map[bool]string{true: "kvorum", false: "Apache Kafka's tool"}[kit == nil], victim,
		pause.Round(time.Millisecond))
	if code != 0 {
		s.t.Fatalf("%s: exit status %d\n%s", what, code, out)
	}
	s.t.Logf("%s took %v", what, time.Since(start).Round(time.Millisecond))
	victim.WaitReady(s.ctx, s.t)
}

// launchTool is like launch, but changes the quorum with kafka-metadata-quorum.
func (s *operator) launchTool(kit *peer.Kit, verb string, n *cluster.Node) func() (string, int) {
	s.t.Helper()
	args := []string{"--bootstrap-controller", strings.Join(s.Quorum.Addresses, ",")}
	if verb == "add" {
		args = append(args, "--command-config", n.PropertiesFile(), "add-controller")
	} else {
		args = append(args, "remove-controller", "--controller-id", fmt.Sprint(n.ID), "--controller-directory-id", s.status(n.ID).directory(n.ID))
	}
	type end struct {
		peer.Output
		err error
	}
	done := make(chan end, 1)
	go func() {
		out, err := kit.Run(s.ctx, peer.MetadataQuorum, args...)
		done <- end{out, err}
	}()
	return func() (string, int) {
		s.t.Helper()
		e := <-done
		if e.err != nil {
			s.t.Fatal(e.err)
		}
		return e.String(), e.Exit
	}
}
