package core

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"kvorum/internal/kafka"
	"kvorum/quorum/controller"
)

// hangStory is a story with three brokers that have just fetched from controller 100.
type hangStory struct {
	*story
	t *testing.T
}

func newHangStory(t *testing.T) hangStory {
	s := hangStory{newStory(&datadriven.TestData{CmdArgs: []datadriven.CmdArg{{Key: "death"}, {Key: "hangs"}}}), t}
	s.play("elect 100", "rest")
	for b := range 3 {
		s.play(fmt.Sprint("register 100 ", b), "rest", fmt.Sprint("unfence 100 ", b), fmt.Sprintf("dialed 100 %d reached", b), "rest")
	}
	s.play("fetch 100 0 steady", "fetch 100 1 steady", "fetch 100 2 steady")
	return s
}

func (s hangStory) play(lines ...string) {
	for _, line := range lines {
		cmd, args, err := datadriven.ParseLine(line)
		if err != nil {
			s.t.Fatal(err)
		}
		s.command(s.t, &datadriven.TestData{Cmd: cmd, CmdArgs: args})
	}
}

// failCheck completes a broker's liveness check with an accepted connection and no response. It reports whether the broker is then fenced.
func (s hangStory) failCheck(id kafka.BrokerID) bool {
	n := s.nodes[0]
	b := n.core.hangs.brokers[id]
	if b.checkNumber == 0 {
		s.t.Fatalf("broker %d has no liveness check in flight:\n%s", id, strings.Join(s.trace, "\n"))
	}
	s.step(n, Dialed{Broker: id, Epoch: b.epoch, Number: b.checkNumber, Answers: []DialAnswer{{Reached: "127.0.0.1:9092"}}})
	s.play("rest")
	return n.core.pending.Broker(id).Fenced
}

// replaceable reports whether another process with other directories could register as a broker.
func (s hangStory) replaceable(id kafka.BrokerID) bool {
	req := simRegistration(id, kafka.UUID{0: 9})
	req.LogDirs[0][1] = 9
	_, resp := controller.RegisterBroker(s.nodes[0].core.input(controller.Caller{}), req)
	return resp.ErrorCode == 0
}

// TestHangingBrokerKeepsItsID checks that a hanging broker's ID stays reserved until its session expires or its process exits, because it may resume.
func TestHangingBrokerKeepsItsID(t *testing.T) {
	for _, end := range []string{"hang-up 100 1", "pass 9000"} {
		s := newHangStory(t)
		s.play("pass 500", "fetch 100 0 steady", "fetch 100 2 steady", "pass 200", "pass 300", "fetch 100 0 steady", "fetch 100 2 steady")
		if s.play("pass 200"); !s.failCheck(1) {
			t.Fatal("the hanging broker was not fenced")
		}
		if s.replaceable(1) {
			t.Error("another process registered with the ID of a hanging broker")
		}
		if s.play(end); !s.replaceable(1) {
			t.Errorf("after %q, the broker ID is still reserved", end)
		}
	}
}

// TestNoFencingWhenMostBrokersHang checks that the first broker detected is not fenced, even though the others made contact later and have not been
// detected yet.
func TestNoFencingWhenMostBrokersHang(t *testing.T) {
	s := newHangStory(t)
	s.play("pass 499", "fetch 100 1 steady", "fetch 100 2 steady", "pass 201", "pass 500")
	for id := range kafka.BrokerID(3) {
		if s.failCheck(id) {
			t.Fatalf("broker %d was fenced although all brokers are hanging", id)
		}
	}
	s.play("pass 250", "fetch 100 1 steady", "fetch 100 2 steady", "pass 500")
	if !s.failCheck(0) {
		t.Error("the hanging broker was not fenced after the others recovered")
	}
}

// TestControllerPauseExpiresNoSessions checks that a controller's own pause does not expire sessions, because the heartbeats sent during the pause
// are still in its sockets.
func TestControllerPauseExpiresNoSessions(t *testing.T) {
	s := newHangStory(t)
	fenced := func() (ids []kafka.BrokerID) {
		for b := range s.nodes[0].core.pending.Brokers() {
			if b.Fenced {
				ids = append(ids, b.ID)
			}
		}
		return ids
	}
	if s.play("pause 60000", "rest"); len(fenced()) > 0 {
		t.Fatalf("brokers %v were fenced because of the controller's pause", fenced())
	}
	s.play("pass 2000", "unfence 100 0", "unfence 100 2", "pass 1001", "rest")
	if !slices.Equal(fenced(), []kafka.BrokerID{1}) {
		t.Errorf("got fenced brokers %v, want only broker 1, whose session expired after the pause", fenced())
	}
}
