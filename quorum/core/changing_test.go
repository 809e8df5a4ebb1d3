package core

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/internal/testlog"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errors"
	"kvorum/quorum/controller"
	"kvorum/quorum/raft/rules"
	"kvorum/quorum/voters"
)

// ask sends a request that may wait for a minute.
func (l *lone) ask(id uint64, body kmsg.Request) {
	l.t.Helper()
	l.step(Request{ID: id, Body: body, DeadlineMs: l.now + 60_000})
}

// answered takes the answer to a request.
func (l *lone) answered(id uint64) (code errors.Code, text string) {
	l.t.Helper()
	i := slices.IndexFunc(l.replies, func(r Reply) bool { return r.ID == id })
	if i < 0 {
		l.t.Fatalf("request %d has no answer", id)
	}
	if err := l.replies[i].Err; err != nil {
		return err.Code, err.Message
	}
	return errors.None, ""
}

func (l *lone) waits(id uint64) {
	l.t.Helper()
	if slices.ContainsFunc(l.replies, func(r Reply) bool { return r.ID == id }) {
		code, text := l.answered(id)
		l.t.Fatalf("request %d is answered already: %s %s", id, code, text)
	}
}

// raft says who its members are, and that the quorum has begun to change.
func (l *lone) raft(begun bool, voting []kafka.NodeID, following ...kafka.NodeID) {
	l.t.Helper()
	ev := Membership{Directories: map[kafka.NodeID]kafka.DirectoryID{}, Changes: begun}
	for _, id := range voting {
		ev.Directories[id] = loneDirectory(id, 0)
	}
	for _, id := range following {
		who := voters.Controller{Node: id, Directory: loneDirectory(id, 0)}
		ev.Observers = append(ev.Observers, Observer{Controller: who, RaftAddress: "127.0.0.1:9194"})
	}
	l.step(ev)
}

// hear lets controllers say that they are at the end of the log.
func (l *lone) hear(ids ...kafka.NodeID) {
	l.t.Helper()
	for _, id := range ids {
		l.step(Fetched{Replica: id, Directory: loneDirectory(id, 0), Offset: l.core.end()})
	}
}

// took says that raft has done the core's last step, which was to be this one.
func (l *lone) took(want voters.Action, node kafka.NodeID) {
	l.t.Helper()
	if len(l.steps) == 0 || l.steps[len(l.steps)-1].Action != want || l.steps[len(l.steps)-1].Controller.Node != node {
		l.t.Fatalf("the core's steps are %v, the last is to be %s %d", l.steps, want, node)
	}
	l.step(QuorumChanged{})
}

// ready is an active controller 1 of three, which all are current.
func ready(t *testing.T) *lone {
	l := newLone(t)
	l.start(1, 1)
	l.raft(false, []kafka.NodeID{1, 2, 3}, 4)
	l.now += voterCheckMs
	l.hear(2, 3)
	return l
}

func addVoter(id kafka.NodeID) *kmsg.AddRaftVoterRequest {
	req := kmsg.NewPtrAddRaftVoterRequest()
	req.Version, req.VoterID, req.VoterDirectoryID = 1, int32(id), loneDirectory(id, 0)
	l, at := kmsg.NewAddRaftVoterRequestListener(), testlog.Endpoint(id)
	l.Name, l.Host, l.Port = at.Name, at.Host, at.Port
	req.Listeners = append(req.Listeners, l)
	return req
}

func removeVoter(id kafka.NodeID) *kmsg.RemoveRaftVoterRequest {
	req := kmsg.NewPtrRemoveRaftVoterRequest()
	req.VoterID, req.VoterDirectoryID = int32(id), loneDirectory(id, 0)
	return req
}

func (l *lone) named() (ids []kafka.NodeID) {
	for _, v := range l.written[len(l.written)-1].Voters {
		ids = append(ids, v.VoterID)
	}
	return ids
}

// TestVoterIsAddedAndRemoved: a voter set is written first, raft follows, and then the request is
// answered. The active controller that is to be removed hands the lead over, and the next one removes it.
func TestVoterIsAddedAndRemoved(t *testing.T) {
	l := ready(t)
	l.ask(7, addVoter(4))
	l.waits(7) // it has not caught up
	l.hear(4)
	l.raft(true, []kafka.NodeID{1, 2, 3}, 4)
	l.took(voters.Begin, kafka.NoNode)
	if got := l.named(); !slices.Equal(got, []kafka.NodeID{1, 2, 3, 4}) {
		t.Fatalf("the voter set has %v", got)
	}
	at := l.written[len(l.written)-1].Voters[3].Endpoints
	if len(at) != 2 || at[0].Port != 9004 || at[1].Name != voters.RaftListener || at[1].Port != 9194 {
		t.Errorf("brokers and controllers find the new one at %v", at)
	}
	l.waits(7)
	l.raft(true, []kafka.NodeID{1, 2, 3, 4})
	l.now += voterCheckMs
	l.hear(2, 3, 4)
	l.waits(7) // the other voters have not applied the change
	l.took(voters.Promote, 4)
	if code, text := l.answered(7); code != errors.None {
		t.Errorf("to add 4: %s %s", code, text)
	}
	l.now += repeatMs
	l.hear(2, 3, 4)
	l.ask(8, addVoter(4))
	if code, _ := l.answered(8); code != errors.DuplicateVoter {
		t.Errorf("to add 4 again: %s", code)
	}

	l.ask(9, removeVoter(3))
	l.waits(9)
	l.raft(true, []kafka.NodeID{1, 2, 4})
	l.took(voters.Remove, 3)
	if code, text := l.answered(9); code != errors.None || !slices.Equal(l.named(), []kafka.NodeID{1, 2, 4}) {
		t.Errorf("to remove 3: %s %s, the voter set has %v", code, text, l.named())
	}

	l.ask(10, removeVoter(1))
	l.took(voters.HandOver, 2)
	l.step(Leadership{Term: 2})
	l.waits(10) // nobody is active yet
	l.core.leader = 2
	l.step(Tick{})
	if code, _ := l.answered(10); code != errors.NotController || len(l.written) != 3 {
		t.Errorf("to remove the active controller, which has handed the lead over: %s, %d voter sets", code, len(l.written))
	}
	l.ask(11, removeVoter(2))
	if code, _ := l.answered(11); code != errors.NotLeaderOrFollower {
		t.Errorf("to ask who leads no more: %s", code)
	}
	l.step(Request{ID: 12, Body: removeVoter(2), DeadlineMs: l.now + 1000, Caller: controller.Caller{Forwarded: true}})
	if code, _ := l.answered(12); code != errors.NotController {
		t.Errorf("to ask it through a broker: %s", code)
	}

	l.start(2, 2)
	l.raft(true, []kafka.NodeID{1, 2, 4})
	l.now += voterCheckMs
	l.hear(1, 4)
	l.ask(13, removeVoter(1))
	l.raft(true, []kafka.NodeID{2, 4})
	l.took(voters.Remove, 1)
	if code, text := l.answered(13); code != errors.None || !slices.Equal(l.named(), []kafka.NodeID{2, 4}) {
		t.Errorf("to remove who was active: %s %s, the voter set has %v", code, text, l.named())
	}
	l.checkHistory()
}

// TestChangeIsAskedForAgain: a client whose answer was lost with the active controller asks the next one,
// which goes on with the change, and says that it is done. A change of long ago is refused.
func TestChangeIsAskedForAgain(t *testing.T) {
	l := ready(t)
	l.hear(4)
	l.raft(true, []kafka.NodeID{1, 2, 3}, 4)
	l.ask(1, addVoter(4))
	l.start(2, 2)
	l.raft(true, []kafka.NodeID{1, 2, 3}, 4)
	l.now += voterCheckMs
	l.hear(1, 3, 4)
	l.ask(2, addVoter(4))
	l.waits(2)
	l.raft(true, []kafka.NodeID{1, 2, 3, 4})
	l.took(voters.Promote, 4)
	if code, text := l.answered(2); code != errors.None {
		t.Errorf("to add 4 again: %s %s", code, text)
	}

	l.ask(3, removeVoter(1))
	l.raft(true, []kafka.NodeID{2, 3, 4})
	l.took(voters.Remove, 1)
	l.start(3, 3)
	l.raft(true, []kafka.NodeID{2, 3, 4})
	l.now += voterCheckMs
	l.hear(2, 4)
	l.ask(4, removeVoter(1))
	if code, text := l.answered(4); code != errors.None {
		t.Errorf("to remove 1 again: %s %s", code, text)
	}
	l.now += repeatMs
	l.ask(5, removeVoter(1))
	if code, _ := l.answered(5); code != errors.VoterNotFound {
		t.Errorf("to remove 1 much later: %s", code)
	}
	l.checkHistory()
}

// TestNextControllerGoesOn: what a voter set asks for is done by whoever is active.
func TestNextControllerGoesOn(t *testing.T) {
	l := ready(t)
	l.hear(4)
	l.raft(true, []kafka.NodeID{1, 2, 3}, 4)
	l.ask(7, addVoter(4))
	if len(l.steps) != 1 || l.steps[0].Action != voters.Promote {
		t.Fatalf("the steps are %v", l.steps)
	}
	l.start(2, 2)
	l.steps = nil
	l.raft(true, []kafka.NodeID{1, 2, 3}, 4)
	l.now += voterCheckMs
	l.step(Tick{})
	if len(l.steps) != 0 {
		t.Fatalf("the next controller has heard of nobody, and wants %v", l.steps)
	}
	l.hear(1, 3, 4)
	l.now += voterCheckMs
	l.step(Tick{})
	l.took(voters.Promote, 4)
}

// TestVoterRequestsThatFail: who cannot be added or removed is refused with the reason, at once or
// when it has not passed.
func TestVoterRequestsThatFail(t *testing.T) {
	l := ready(t)
	another, nobody, hidden, portless := addVoter(4), addVoter(4), addVoter(4), addVoter(4)
	twice, many := addVoter(4), addVoter(4)
	cluster := "another"
	another.ClusterID = &cluster
	nobody.VoterDirectoryID = [16]byte{}
	hidden.Listeners[0].Name = "CLIENTS"
	portless.Listeners[0].Port = 0
	twice.Listeners = append(twice.Listeners, twice.Listeners[0])
	many.Listeners = append(many.Listeners, make([]kmsg.AddRaftVoterRequestListener, maxVoterEndpoints)...)
	for i, test := range []struct {
		body kmsg.Request
		want errors.Code
		says string
	}{
		{another, errors.InconsistentClusterID, "another"},
		{nobody, errors.InvalidRequest, "directory"},
		{hidden, errors.InvalidRequest, "does not say where"},
		{portless, errors.InvalidRequest, "does not say where"},
		{twice, errors.InvalidRequest, "twice"},
		{many, errors.InvalidRequest, "101 listeners"},
		{removeVoter(9), errors.VoterNotFound, "9"},
	} {
		id := uint64(100 + i)
		l.ask(id, test.body)
		if code, text := l.answered(id); code != test.want || !strings.Contains(text, test.says) {
			t.Errorf("%T: %s %q, want %s with %q", test.body, code, text, test.want, test.says)
		}
	}

	l.ask(1, addVoter(5))
	l.ask(2, removeVoter(2))
	if code, text := l.answered(2); code != errors.RequestTimedOut || !strings.Contains(text, "another change") {
		t.Errorf("a second request: %s %s", code, text)
	}
	l.now += 60_000
	l.step(Tick{})
	if code, text := l.answered(1); code != errors.RequestTimedOut || !strings.Contains(text, "has to run first") {
		t.Errorf("to add who never came: %s %s", code, text)
	}

	l.hear(2) // 3 is gone
	l.ask(3, removeVoter(2))
	l.waits(3)
	l.now += refusalMs
	l.step(Tick{})
	if code, text := l.answered(3); code != errors.RequestTimedOut || !strings.Contains(text, "of 2 voters") {
		t.Errorf("to remove one too many: %s %s", code, text)
	}

	l.hear(2, 3, 4)
	l.ask(4, addVoter(4))
	l.step(QuorumChanged{Problem: "controller 3 does not answer"})
	if code, text := l.answered(4); code != errors.PolicyViolation || !strings.Contains(text, "controller 3") {
		t.Errorf("a quorum with an old release: %s %s", code, text)
	}
	if len(l.written) != 1 {
		t.Errorf("%d voter sets were written", len(l.written))
	}
}

// TestClientsThatAreGone: they keep nobody waiting. Who asks for what they have begun is told when it is
// done, and nothing while it may still come to nothing.
func TestClientsThatAreGone(t *testing.T) {
	l := ready(t)
	l.raft(true, []kafka.NodeID{1, 2, 3}, 4)
	l.ask(1, addVoter(5))
	l.step(Cancelled{ID: 1})
	l.hear(4)
	out, err := l.core.Step(l.now, Request{ID: 2, Body: addVoter(4), DeadlineMs: l.now + 60_000})
	if err != nil || out.Append == nil || len(out.Replies) > 0 {
		t.Fatalf("to add 4 gave %+v, %v", out, err)
	}
	l.step(Cancelled{ID: 2})
	l.ask(3, addVoter(4))
	l.waits(3)
	l.commit(rules.Command{Kind: rules.Append, Epoch: out.Append.Epoch, Base: out.Append.Base, Batches: out.Append.Batches})
	l.waits(3)
	l.raft(true, []kafka.NodeID{1, 2, 3, 4})
	l.took(voters.Promote, 4)
	if code, text := l.answered(3); code != errors.None || len(l.written) != 2 {
		t.Errorf("to add 4 again: %s %s, %d voter sets", code, text, len(l.written))
	}
}

// TestAskForOnesOwnVote: a controller that does so is refused at once while it is behind, as others want
// to change the quorum, too. It is told when it is in the voter set.
func TestAskForOnesOwnVote(t *testing.T) {
	l := ready(t)
	l.raft(true, []kafka.NodeID{1, 2, 3}, 4)
	own := addVoter(4)
	own.AckWhenCommitted = false
	l.ask(1, own)
	if code, text := l.answered(1); code != errors.RequestTimedOut || !strings.Contains(text, "caught up") {
		t.Errorf("one that is behind: %s %s", code, text)
	}
	l.hear(4)
	l.ask(2, own)
	if code, text := l.answered(2); code != errors.None || !slices.Equal(l.named(), []kafka.NodeID{1, 2, 3, 4}) {
		t.Errorf("one that has caught up: %s %s, the voter set has %v", code, text, l.named())
	}
}

// TestAnswersComeInTime: a client that gives up has not heard why, and neither has a broker that it asks.
func TestAnswersComeInTime(t *testing.T) {
	const second, minute = 1000, 60_000
	for _, test := range []struct {
		forwarded     bool
		patience, end int64
	}{
		{false, 30 * second, 28 * second},
		{false, 60 * minute, 55 * minute},
		{true, 60 * minute, 55 * second},
	} {
		l := ready(t)
		l.step(Request{ID: 1, Body: addVoter(5), DeadlineMs: l.now + test.patience, Caller: controller.Caller{Forwarded: test.forwarded}})
		l.now += test.end / 2
		l.step(Tick{})
		l.waits(1)
		l.now += test.end / 2
		l.step(Tick{})
		if code, text := l.answered(1); code != errors.RequestTimedOut || !strings.Contains(text, "has to run first") {
			t.Errorf("%+v: %s %s", test, code, text)
		}
	}
}

// TestUpdateVoter: a controller tells where it listens now, also while another one is waited for.
func TestUpdateVoter(t *testing.T) {
	l := ready(t)
	l.ask(2, addVoter(5))
	update := func(epoch kafka.LeaderEpoch, id kafka.NodeID, least int16) errors.Code {
		req := kmsg.NewPtrUpdateRaftVoterRequest()
		req.CurrentLeaderEpoch, req.VoterID, req.VoterDirectoryID = int32(epoch), int32(id), loneDirectory(id, 0)
		listener := kmsg.NewUpdateRaftVoterRequestListener()
		listener.Name, listener.Host, listener.Port = testlog.Endpoint(id).Name, "elsewhere", 9
		req.Listeners = append(req.Listeners, listener)
		req.KRaftVersionFeature.MinSupportedVersion, req.KRaftVersionFeature.MaxSupportedVersion = least, 1
		l.ask(1, req)
		last := l.replies[len(l.replies)-1]
		return errors.Code(last.Response.(*kmsg.UpdateRaftVoterResponse).ErrorCode)
	}
	epoch := l.core.epoch
	for _, test := range []struct {
		epoch kafka.LeaderEpoch
		id    kafka.NodeID
		least int16
		want  errors.Code
		sets  int
	}{
		{epoch - 1, 2, 0, errors.FencedLeaderEpoch, 1},
		{epoch + 1, 2, 0, errors.UnknownLeaderEpoch, 1},
		{epoch, 9, 0, errors.VoterNotFound, 1},
		{epoch, 2, -1, errors.InvalidRequest, 1},
		{epoch, 2, 0, errors.None, 2},
		{epoch, 2, 0, errors.None, 2}, // it is known
	} {
		if got := update(test.epoch, test.id, test.least); got != test.want || len(l.written) != test.sets {
			t.Errorf("an update of %d in epoch %d: %s, %d voter sets", test.id, test.epoch, got, len(l.written))
		}
	}
	want := []record.VoterEndpoint{{Name: testlog.Endpoint(2).Name, Host: "elsewhere", Port: 9}}
	if got := l.written[1].Voters[1].Endpoints; !slices.EqualFunc(got, want, sameEndpoint) {
		t.Errorf("the voter set has %v", got)
	}
}

func TestAddVoterDoesNotWaitForAReplacedDirectory(t *testing.T) {
	l := ready(t)
	l.hear(4)
	l.now += 2 * currentMs
	l.hear(2, 3)
	l.ask(1, addVoter(4))
	l.waits(1)
	replaced := voters.Controller{Node: 4, Directory: loneDirectory(4, 1)}
	l.step(Membership{Directories: l.core.members, Observers: []Observer{{Controller: replaced}}})
	l.now += voterCheckMs
	l.step(Fetched{Replica: 4, Directory: replaced.Directory, Offset: l.core.end()})
	if code, text := l.answered(1); code != errors.InvalidVoterKey || !strings.Contains(text, replaced.Directory.String()) {
		t.Errorf("%s %s", code, text)
	}
}
