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

// hangStory is a story with three brokers that have just asked controller 100 for its log.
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

// mute ends the question to a broker: its machine has taken it, and nothing came. It reports whether the broker is fenced then.
func (s hangStory) mute(id kafka.BrokerID) bool {
	n := s.nodes[0]
	b := n.core.hangs.brokers[id]
	if b.question == 0 {
		s.t.Fatalf("broker %d is not asked:\n%s", id, strings.Join(s.trace, "\n"))
	}
	s.step(n, Dialed{Broker: id, Epoch: b.epoch, Number: b.question, Answers: []DialAnswer{{Reached: "127.0.0.1:9092"}}})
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

// TestWhoHangsKeepsItsID until its session ends or its process does: it may wake up.
func TestWhoHangsKeepsItsID(t *testing.T) {
	for _, end := range []string{"hang-up 100 1", "pass 9000"} {
		s := newHangStory(t)
		s.play("pass 500", "fetch 100 0 steady", "fetch 100 2 steady", "pass 200", "pass 300", "fetch 100 0 steady", "fetch 100 2 steady")
		if s.play("pass 200"); !s.mute(1) {
			t.Fatal("who hangs is not fenced")
		}
		if s.replaceable(1) {
			t.Error("a stranger takes the place of a broker that hangs")
		}
		if s.play(end); !s.replaceable(1) {
			t.Errorf("after %q the id is still taken", end)
		}
	}
}

// TestNobodyIsFencedFirstWhenMostHang, though the others were heard later and have no verdict yet.
func TestNobodyIsFencedFirstWhenMostHang(t *testing.T) {
	s := newHangStory(t)
	s.play("pass 499", "fetch 100 1 steady", "fetch 100 2 steady", "pass 201", "pass 500")
	for id := range kafka.BrokerID(3) {
		if s.mute(id) {
			t.Fatalf("all brokers hang, and %d is fenced", id)
		}
	}
	s.play("pass 250", "fetch 100 1 steady", "fetch 100 2 steady", "pass 500")
	if !s.mute(0) {
		t.Error("the others are back, and who still hangs is not fenced")
	}
}

// TestAControllersOwnPauseEndsNoSession: the heartbeats of that time are in its sockets.
func TestAControllersOwnPauseEndsNoSession(t *testing.T) {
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
		t.Fatalf("brokers %v are fenced for the controller's pause", fenced())
	}
	s.play("pass 2000", "unfence 100 0", "unfence 100 2", "pass 1001", "rest")
	if !slices.Equal(fenced(), []kafka.BrokerID{1}) {
		t.Errorf("broker 1 has said nothing for a session since the pause, and %v are fenced", fenced())
	}
}
