package core

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
	"kvorum/quorum/controller"
	"kvorum/quorum/raft/rafttest"
	"kvorum/quorum/raft/rules"
	"kvorum/quorum/voters"
)

// send submits a request with a one-minute deadline.
func (l *soloCore) send(id uint64, body kmsg.Request) {
	l.t.Helper()
	l.step(Request{ID: id, Body: body, DeadlineMs: l.now + 60_000})
}

// replyTo returns the error code and message of the reply to a request.
func (l *soloCore) replyTo(id uint64) (code errcode.Code, text string) {
	l.t.Helper()
	i := slices.IndexFunc(l.replies, func(r Reply) bool { return r.ID == id })
	if i < 0 {
		l.t.Fatalf("request %d has no reply", id)
	}
	if err := l.replies[i].Err; err != nil {
		return err.Code, err.Message
	}
	return errcode.None, ""
}

func (l *soloCore) wantPending(id uint64) {
	l.t.Helper()
	if slices.ContainsFunc(l.replies, func(r Reply) bool { return r.ID == id }) {
		code, text := l.replyTo(id)
		l.t.Fatalf("request %d already has a reply: %s %s", id, code, text)
	}
}

// raft reports the Raft membership to the core, and whether dynamic reconfiguration is enabled.
func (l *soloCore) raft(enabled bool, voting []kafka.NodeID, following ...kafka.NodeID) {
	l.t.Helper()
	ev := Membership{Directories: map[kafka.NodeID]kafka.DirectoryID{}, Changes: enabled}
	for _, id := range voting {
		ev.Directories[id] = testDirectory(id, 0)
	}
	for _, id := range following {
		target := voters.Controller{Node: id, Directory: testDirectory(id, 0)}
		ev.Observers = append(ev.Observers, Observer{Controller: target, RaftAddress: "127.0.0.1:9194"})
	}
	l.step(ev)
}

// fetchAtEnd simulates a Fetch at the log end from each of the given controllers.
func (l *soloCore) fetchAtEnd(ids ...kafka.NodeID) {
	l.t.Helper()
	for _, id := range ids {
		l.step(Fetched{Replica: id, Directory: testDirectory(id, 0), Offset: l.core.end()})
	}
}

// completeStep checks that the core's last membership step is the expected one, and reports that Raft completed it.
func (l *soloCore) completeStep(want voters.Action, node kafka.NodeID) {
	l.t.Helper()
	if len(l.steps) == 0 || l.steps[len(l.steps)-1].Action != want || l.steps[len(l.steps)-1].Controller.Node != node {
		l.t.Fatalf("got steps %v, want the last to be %s %d", l.steps, want, node)
	}
	l.step(QuorumChanged{})
}

// ready returns controller 1 as the active controller of three caught-up voters.
func ready(t *testing.T) *soloCore {
	l := newSoloCore(t)
	l.start(1, 1)
	l.raft(false, []kafka.NodeID{1, 2, 3}, 4)
	l.now += voterCheckMs
	l.fetchAtEnd(2, 3)
	return l
}

func addVoter(id kafka.NodeID) *kmsg.AddRaftVoterRequest {
	req := kmsg.NewPtrAddRaftVoterRequest()
	req.Version, req.VoterID, req.VoterDirectoryID = 1, int32(id), testDirectory(id, 0)
	l, at := kmsg.NewAddRaftVoterRequestListener(), rafttest.Endpoint(id)
	l.Name, l.Host, l.Port = at.Name, at.Host, at.Port
	req.Listeners = append(req.Listeners, l)
	return req
}

func removeVoter(id kafka.NodeID) *kmsg.RemoveRaftVoterRequest {
	req := kmsg.NewPtrRemoveRaftVoterRequest()
	req.VoterID, req.VoterDirectoryID = int32(id), testDirectory(id, 0)
	return req
}

func (l *soloCore) voterIDs() (ids []kafka.NodeID) {
	for _, v := range l.written[len(l.written)-1].Voters {
		ids = append(ids, v.VoterID)
	}
	return ids
}

// TestVoterIsAddedAndRemoved checks that the voter set is written first, the Raft membership changes next, and the reply comes last. To be removed,
// the active controller transfers leadership, and its successor removes it.
func TestVoterIsAddedAndRemoved(t *testing.T) {
	l := ready(t)
	l.send(7, addVoter(4))
	l.wantPending(7) // controller 4 has not caught up
	l.fetchAtEnd(4)
	l.raft(true, []kafka.NodeID{1, 2, 3}, 4)
	l.completeStep(voters.Begin, 4)
	if got := l.voterIDs(); !slices.Equal(got, []kafka.NodeID{1, 2, 3, 4}) {
		t.Fatalf("got voter set %v", got)
	}
	at := l.written[len(l.written)-1].Voters[3].Endpoints
	if len(at) != 2 || at[0].Port != 9004 || at[1].Name != voters.RaftListener || at[1].Port != 9194 {
		t.Errorf("got endpoints %v for the new voter", at)
	}
	l.wantPending(7)
	l.raft(true, []kafka.NodeID{1, 2, 3, 4})
	l.now += voterCheckMs
	l.fetchAtEnd(2, 3, 4)
	l.wantPending(7) // the other voters have not applied the change
	l.completeStep(voters.Promote, 4)
	if code, text := l.replyTo(7); code != errcode.None {
		t.Errorf("add 4: %s %s", code, text)
	}
	l.now += retryWindowMs
	l.fetchAtEnd(2, 3, 4)
	l.send(8, addVoter(4))
	if code, _ := l.replyTo(8); code != errcode.DuplicateVoter {
		t.Errorf("add 4 again: %s", code)
	}

	l.send(9, removeVoter(3))
	l.wantPending(9)
	l.raft(true, []kafka.NodeID{1, 2, 4})
	l.completeStep(voters.Remove, 3)
	if code, text := l.replyTo(9); code != errcode.None || !slices.Equal(l.voterIDs(), []kafka.NodeID{1, 2, 4}) {
		t.Errorf("remove 3: %s %s, voter set %v", code, text, l.voterIDs())
	}

	l.send(10, removeVoter(1))
	l.completeStep(voters.HandOver, 2)
	l.step(Leadership{Term: 2})
	l.wantPending(10) // no controller is active yet
	l.core.leader = 2
	l.step(Tick{})
	if code, _ := l.replyTo(10); code != errcode.NotController || len(l.written) != 3 {
		t.Errorf("remove the active controller after its leadership transfer: %s, %d voter sets", code, len(l.written))
	}
	l.send(11, removeVoter(2))
	if code, _ := l.replyTo(11); code != errcode.NotLeaderOrFollower {
		t.Errorf("request to the former leader: %s", code)
	}
	l.step(Request{ID: 12, Body: removeVoter(2), DeadlineMs: l.now + 1000, Caller: controller.Caller{Forwarded: true}})
	if code, _ := l.replyTo(12); code != errcode.NotController {
		t.Errorf("forwarded request to the former leader: %s", code)
	}

	l.start(2, 2)
	l.raft(true, []kafka.NodeID{1, 2, 4})
	l.now += voterCheckMs
	l.fetchAtEnd(1, 4)
	l.send(13, removeVoter(1))
	l.raft(true, []kafka.NodeID{2, 4})
	l.completeStep(voters.Remove, 1)
	if code, text := l.replyTo(13); code != errcode.None || !slices.Equal(l.voterIDs(), []kafka.NodeID{2, 4}) {
		t.Errorf("remove the former active controller: %s %s, voter set %v", code, text, l.voterIDs())
	}
	l.checkHistory()
}

// TestVoterChangeIsRetriedAfterFailover checks that a client whose response was lost in a failover can retry on the next active controller, which
// completes the change and reports success. A retry long after the change is rejected.
func TestVoterChangeIsRetriedAfterFailover(t *testing.T) {
	l := ready(t)
	l.fetchAtEnd(4)
	l.raft(true, []kafka.NodeID{1, 2, 3}, 4)
	l.send(1, addVoter(4))
	l.start(2, 2)
	l.raft(true, []kafka.NodeID{1, 2, 3}, 4)
	l.now += voterCheckMs
	l.fetchAtEnd(1, 3, 4)
	l.send(2, addVoter(4))
	l.wantPending(2)
	l.raft(true, []kafka.NodeID{1, 2, 3, 4})
	l.completeStep(voters.Promote, 4)
	if code, text := l.replyTo(2); code != errcode.None {
		t.Errorf("add 4 again: %s %s", code, text)
	}

	l.send(3, removeVoter(1))
	l.raft(true, []kafka.NodeID{2, 3, 4})
	l.completeStep(voters.Remove, 1)
	l.start(3, 3)
	l.raft(true, []kafka.NodeID{2, 3, 4})
	l.now += voterCheckMs
	l.fetchAtEnd(2, 4)
	l.send(4, removeVoter(1))
	if code, text := l.replyTo(4); code != errcode.None {
		t.Errorf("remove 1 again: %s %s", code, text)
	}
	l.now += retryWindowMs
	l.send(5, removeVoter(1))
	if code, _ := l.replyTo(5); code != errcode.VoterNotFound {
		t.Errorf("remove 1 after the retry window: %s", code)
	}
	l.checkHistory()
}

// TestNextControllerCompletesVoterChange checks that any active controller brings the Raft membership in line with the voter set.
func TestNextControllerCompletesVoterChange(t *testing.T) {
	l := ready(t)
	l.fetchAtEnd(4)
	l.raft(true, []kafka.NodeID{1, 2, 3}, 4)
	l.send(7, addVoter(4))
	if len(l.steps) != 1 || l.steps[0].Action != voters.Promote {
		t.Fatalf("got steps %v, want one promotion", l.steps)
	}
	l.start(2, 2)
	l.steps = nil
	l.raft(true, []kafka.NodeID{1, 2, 3}, 4)
	l.now += voterCheckMs
	l.step(Tick{})
	if len(l.steps) != 0 {
		t.Fatalf("got steps %v before the new controller received any Fetch", l.steps)
	}
	l.fetchAtEnd(1, 3, 4)
	l.now += voterCheckMs
	l.step(Tick{})
	l.completeStep(voters.Promote, 4)
}

// TestVoterRequestsThatFail checks that an impossible addition or removal is rejected with a reason, either immediately or once a transient condition
// has persisted.
func TestVoterRequestsThatFail(t *testing.T) {
	l := ready(t)
	another, noDirectory, hidden, portless := addVoter(4), addVoter(4), addVoter(4), addVoter(4)
	twice, many := addVoter(4), addVoter(4)
	cluster := "another"
	another.ClusterID = &cluster
	noDirectory.VoterDirectoryID = [16]byte{}
	hidden.Listeners[0].Name = "CLIENTS"
	portless.Listeners[0].Port = 0
	twice.Listeners = append(twice.Listeners, twice.Listeners[0])
	many.Listeners = append(many.Listeners, make([]kmsg.AddRaftVoterRequestListener, maxVoterEndpoints)...)
	for i, test := range []struct {
		body     kmsg.Request
		want     errcode.Code
		wantText string
	}{
		{another, errcode.InconsistentClusterID, "another"},
		{noDirectory, errcode.InvalidRequest, "directory"},
		{hidden, errcode.InvalidRequest, "no host and port"},
		{portless, errcode.InvalidRequest, "no host and port"},
		{twice, errcode.InvalidRequest, "twice"},
		{many, errcode.InvalidRequest, "101 listeners"},
		{removeVoter(9), errcode.VoterNotFound, "9"},
	} {
		id := uint64(100 + i)
		l.send(id, test.body)
		if code, text := l.replyTo(id); code != test.want || !strings.Contains(text, test.wantText) {
			t.Errorf("%T: %s %q, want %s with %q", test.body, code, text, test.want, test.wantText)
		}
	}

	l.send(1, addVoter(5))
	l.send(2, removeVoter(2))
	if code, text := l.replyTo(2); code != errcode.RequestTimedOut || !strings.Contains(text, "another change") {
		t.Errorf("concurrent request: %s %s", code, text)
	}
	l.now += 60_000
	l.step(Tick{})
	if code, text := l.replyTo(1); code != errcode.RequestTimedOut || !strings.Contains(text, "start it first") {
		t.Errorf("add a controller that never joined: %s %s", code, text)
	}

	l.fetchAtEnd(2) // controller 3 is down
	l.send(3, removeVoter(2))
	l.wantPending(3)
	l.now += rejectDelayMs
	l.step(Tick{})
	if code, text := l.replyTo(3); code != errcode.RequestTimedOut || !strings.Contains(text, "of 2 voters") {
		t.Errorf("removal that would lose the majority: %s %s", code, text)
	}

	l.fetchAtEnd(2, 3, 4)
	l.send(4, addVoter(4))
	l.step(QuorumChanged{Problem: "controller 3 is not responding"})
	if code, text := l.replyTo(4); code != errcode.PolicyViolation || !strings.Contains(text, "controller 3") {
		t.Errorf("failure to enable quorum changes: %s %s", code, text)
	}
	if len(l.written) != 1 {
		t.Errorf("%d voter sets were written", len(l.written))
	}
}

// TestCanceledVoterRequests checks that canceled requests do not block others. A client that repeats a canceled change gets its reply when the change
// completes, and no reply while the change could still be lost.
func TestCanceledVoterRequests(t *testing.T) {
	l := ready(t)
	l.raft(true, []kafka.NodeID{1, 2, 3}, 4)
	l.send(1, addVoter(5))
	l.step(Cancelled{ID: 1})
	l.fetchAtEnd(4)
	out, err := l.core.Step(l.now, Request{ID: 2, Body: addVoter(4), DeadlineMs: l.now + 60_000})
	if err != nil || out.Append == nil || len(out.Replies) > 0 {
		t.Fatalf("add 4: got %+v, %v", out, err)
	}
	l.step(Cancelled{ID: 2})
	l.send(3, addVoter(4))
	l.wantPending(3)
	l.commit(rules.Command{Kind: rules.Append, Epoch: out.Append.Epoch, Base: out.Append.Base, Batches: out.Append.Batches})
	l.wantPending(3)
	l.raft(true, []kafka.NodeID{1, 2, 3, 4})
	l.completeStep(voters.Promote, 4)
	if code, text := l.replyTo(3); code != errcode.None || len(l.written) != 2 {
		t.Errorf("add 4 again: %s %s, %d voter sets", code, text, len(l.written))
	}
}

// TestControllerAddsItself checks that a controller that requests its own addition is rejected immediately while it is behind, so that it does not
// block other changes. Once caught up, it gets a reply as soon as it is in the voter set.
func TestControllerAddsItself(t *testing.T) {
	l := ready(t)
	l.raft(true, []kafka.NodeID{1, 2, 3}, 4)
	own := addVoter(4)
	own.AckWhenCommitted = false
	l.send(1, own)
	if code, text := l.replyTo(1); code != errcode.RequestTimedOut || !strings.Contains(text, "caught up") {
		t.Errorf("lagging controller: %s %s", code, text)
	}
	l.fetchAtEnd(4)
	l.send(2, own)
	if code, text := l.replyTo(2); code != errcode.None || !slices.Equal(l.voterIDs(), []kafka.NodeID{1, 2, 3, 4}) {
		t.Errorf("caught-up controller: %s %s, voter set %v", code, text, l.voterIDs())
	}
}

// TestVoterReplyPrecedesClientTimeout checks that the reply, which carries the reason, is sent before the client or the forwarding broker times out.
func TestVoterReplyPrecedesClientTimeout(t *testing.T) {
	const second, minute = 1000, 60_000
	for _, test := range []struct {
		forwarded    bool
		timeout, end int64
	}{
		{false, 30 * second, 28 * second},
		{false, 60 * minute, 55 * minute},
		{true, 60 * minute, 55 * second},
	} {
		l := ready(t)
		l.step(Request{ID: 1, Body: addVoter(5), DeadlineMs: l.now + test.timeout, Caller: controller.Caller{Forwarded: test.forwarded}})
		l.now += test.end / 2
		l.step(Tick{})
		l.wantPending(1)
		l.now += test.end / 2
		l.step(Tick{})
		if code, text := l.replyTo(1); code != errcode.RequestTimedOut || !strings.Contains(text, "start it first") {
			t.Errorf("%+v: %s %s", test, code, text)
		}
	}
}

// TestUpdateVoter checks that a controller can report new endpoints, even while another voter request is pending.
func TestUpdateVoter(t *testing.T) {
	l := ready(t)
	l.send(2, addVoter(5))
	update := func(epoch kafka.LeaderEpoch, id kafka.NodeID, minimum int16) errcode.Code {
		req := kmsg.NewPtrUpdateRaftVoterRequest()
		req.CurrentLeaderEpoch, req.VoterID, req.VoterDirectoryID = int32(epoch), int32(id), testDirectory(id, 0)
		listener := kmsg.NewUpdateRaftVoterRequestListener()
		listener.Name, listener.Host, listener.Port = rafttest.Endpoint(id).Name, "elsewhere", 9
		req.Listeners = append(req.Listeners, listener)
		req.KRaftVersionFeature.MinSupportedVersion, req.KRaftVersionFeature.MaxSupportedVersion = minimum, 1
		l.send(1, req)
		last := l.replies[len(l.replies)-1]
		return errcode.Code(last.Response.(*kmsg.UpdateRaftVoterResponse).ErrorCode)
	}
	epoch := l.core.epoch
	for _, test := range []struct {
		epoch kafka.LeaderEpoch
		id    kafka.NodeID
		least int16
		want  errcode.Code
		sets  int
	}{
		{epoch - 1, 2, 0, errcode.FencedLeaderEpoch, 1},
		{epoch + 1, 2, 0, errcode.UnknownLeaderEpoch, 1},
		{epoch, 9, 0, errcode.VoterNotFound, 1},
		{epoch, 2, -1, errcode.InvalidRequest, 1},
		{epoch, 2, 0, errcode.None, 2},
		{epoch, 2, 0, errcode.None, 2}, // the endpoints are unchanged
	} {
		if got := update(test.epoch, test.id, test.least); got != test.want || len(l.written) != test.sets {
			t.Errorf("update of %d in epoch %d: %s, %d voter sets", test.id, test.epoch, got, len(l.written))
		}
	}
	want := []record.VoterEndpoint{{Name: rafttest.Endpoint(2).Name, Host: "elsewhere", Port: 9}}
	if got := l.written[1].Voters[1].Endpoints; !slices.EqualFunc(got, want, sameEndpoint) {
		t.Errorf("got endpoints %v in the voter set", got)
	}
}

func TestAddVoterDoesNotWaitForAReplacedDirectory(t *testing.T) {
	l := ready(t)
	l.fetchAtEnd(4)
	l.now += 2 * caughtUpWindowMs
	l.fetchAtEnd(2, 3)
	l.send(1, addVoter(4))
	l.wantPending(1)
	replaced := voters.Controller{Node: 4, Directory: testDirectory(4, 1)}
	l.step(Membership{Directories: l.core.members, Observers: []Observer{{Controller: replaced}}})
	l.now += voterCheckMs
	l.step(Fetched{Replica: 4, Directory: replaced.Directory, Offset: l.core.end()})
	if code, text := l.replyTo(1); code != errcode.InvalidVoterKey || !strings.Contains(text, replaced.Directory.String()) {
		t.Errorf("%s %s", code, text)
	}
}

func TestRemovedVoterMustCatchUpAgain(t *testing.T) {
	l := ready(t)
	l.raft(true, []kafka.NodeID{1, 2, 3})
	l.send(7, removeVoter(3))
	l.raft(true, []kafka.NodeID{1, 2})
	l.completeStep(voters.Remove, 3)
	l.raft(true, []kafka.NodeID{1, 2}, 3)
	l.send(8, addVoter(3))
	if got := l.voterIDs(); slices.Contains(got, 3) {
		t.Fatalf("got voter set %v before controller 3 fetched as an observer", got)
	}
	l.fetchAtEnd(3)
	if got := l.voterIDs(); !slices.Contains(got, 3) {
		t.Errorf("got voter set %v after controller 3 caught up", got)
	}
}
