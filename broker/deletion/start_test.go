package deletion

import (
	"testing"

	"pgregory.net/rapid"

	"kvorum/internal/kafka"
)

var (
	week  = Defaults{Ms: 7 * 86_400_000, Bytes: Unlimited, Delete: true}
	month = Defaults{Ms: 30 * 86_400_000, Bytes: Unlimited, Delete: true}
)

func requested(at kafka.Offset, epoch kafka.LeaderEpoch) State {
	return State{}.Request(Proof{at, epoch})
}

func expired(at kafka.Offset, basis Defaults) State {
	return State{}.Expire(Proof{at, 2}, Policy{Basis: basis}, Permit{Confirmed: true})
}

func TestLearn(t *testing.T) {
	const leader, follower = FromFollower, FromLeader // The receiver of a follower's note is the leader.
	ownLimits := Defaults{Ms: Unlimited, Bytes: Unlimited}
	for name, c := range map[string]struct {
		from                 Sender
		own, peer            Note
		start, proven, claim kafka.Offset
		gap                  Gap
	}{
		"a follower follows a request":       {follower, Note{}, Note{State: requested(50, 2)}, 50, 50, 0, NoGap},
		"a leader follows a request":         {leader, Note{}, Note{State: requested(50, 2)}, 50, 50, 0, NoGap},
		"a request stops at the limit":       {follower, Note{}, Note{State: requested(500, 2)}, 100, 100, 0, NoGap},
		"a proof spares later epochs":        {leader, Note{}, Note{State: requested(90, 1)}, 60, 60, 90, NoGap},
		"an unproven start is a claim":       {follower, Note{}, Note{State: requested(10, 2).StartingAt(90)}, 10, 10, 90, NoGap},
		"a follower follows retention":       {follower, Note{Defaults: week}, Note{State: expired(50, week)}, 50, 50, 0, NoGap},
		"a leader waits for its retention":   {leader, Note{Defaults: week}, Note{State: expired(50, week)}, 0, 0, 0, NoGap},
		"retention proves a leader's start":  {leader, Note{State: State{Start: 40}, Defaults: week}, Note{State: expired(50, week)}, 40, 40, 0, NoGap},
		"longer defaults are not overridden": {follower, Note{Defaults: month}, Note{State: expired(50, week)}, 0, 0, 50, NoGap},
		"shorter defaults follow":            {follower, Note{Defaults: week}, Note{State: expired(50, month)}, 50, 50, 0, NoGap},
		"the topic's retention is shared":    {follower, Note{Defaults: month}, Note{State: expired(50, ownLimits)}, 50, 50, 0, NoGap},
		"one inherited start is a claim":     {follower, Note{}, Note{State: State{Start: 50, Inherited: 50}}, 0, 0, 50, NoGap},
		"one log does not agree with itself": {FromSelf, Note{State: State{Start: 50, Inherited: 50}}, Note{State: State{Start: 50, Inherited: 50}}, 50, 0, 0, NoGap},
		"two inherited starts agree": {
			leader, Note{State: State{Start: 90, Inherited: 90}}, Note{State: State{Start: 10, Inherited: 10}}, 90, 10, 0, NoGap,
		},
		"a settled start is a claim": {follower, Note{State: State{Start: 10}}, Note{State: State{Start: 50, Settled: 50}}, 10, 10, 50, NoGap},
		"a refutation unsettles":     {leader, Note{State: State{Start: 90, Settled: 90}}, Note{Retains: 70}, 90, 0, 0, MissingPrefix},
		"a refuted start is a gap":   {leader, Note{State: State{Start: 90}}, Note{Retains: 90}, 90, 0, 0, MissingPrefix},
		"a lower refutation applies": {follower, Note{State: State{Start: 90}}, Note{Retains: 70}, 90, 0, 0, MissingPrefix},
		"also to later, shorter retention": {
			leader, Note{State: expired(90, week), Defaults: week}, Note{Defaults: month, Retains: 70}, 90, 90, 0, ShorterDefaults,
		},
		"but not to accepted retention":   {leader, Note{State: expired(90, month), Defaults: month}, Note{Defaults: month, Retains: 70}, 90, 90, 0, NoGap},
		"or to a later request":           {leader, Note{State: requested(95, 2)}, Note{Retains: 90}, 95, 95, 0, NoGap},
		"shorter defaults are no gap":     {leader, Note{State: expired(50, week), Defaults: week}, Note{Defaults: month, Retains: 50}, 50, 50, 0, ShorterDefaults},
		"until the defaults are the same": {leader, Note{State: expired(50, week), Defaults: month}, Note{Defaults: month, Retains: 50}, 50, 50, 0, MissingPrefix},
	} {
		// Epoch 2 starts at offset 60.
		got := Replica{Note: c.own, Limit: 100, LatestEpoch: 2, EpochEnd: func(epoch kafka.LeaderEpoch) kafka.Offset {
			if epoch < 2 {
				return 60
			}
			return kafka.NoOffset
		}}.Learn(c.peer, c.from)
		if got.State.Start != c.start || got.State.Proven() != c.proven || got.Claim != c.claim || got.Gap != c.gap {
			t.Errorf("%s: got %+v, want start %d, proven %d, claim %d and gap %d", name, got, c.start, c.proven, c.claim, c.gap)
		}
	}
}

func TestUnconfirmedRetentionProvesNothing(t *testing.T) {
	if s := requested(10, 0).Expire(Proof{50, 0}, Policy{}, Permit{}); s.Start != 50 || s.Proven() != 10 {
		t.Errorf("got %+v", s)
	}
}

func TestSettledReplicasExchangeNoNotes(t *testing.T) {
	leader, ahead := Note{State: expired(50, week)}, Note{State: expired(70, week)}
	ahead.Agreed = true
	if view := ViewOf(leader.Start, nil); leader.FollowerSends(view) || ahead.FollowerSends(view) || leader.LeaderSends(100, 70, false) {
		t.Error("a note is sent in the steady state")
	}
	if !leader.LeaderSends(100, 40, false) || !ahead.FollowerSends(LeaderView{}) || !(Note{State: requested(70, 0)}).FollowerSends(ViewOf(50, nil)) {
		t.Error("a replica withholds a proof that the other may need")
	}
}

func TestFollowerThatIsAheadFetchesAgainOnlyIfNoLeaderHasAgreed(t *testing.T) {
	for leaderDefaults, want := range map[Defaults]Gap{week: NoGap, month: MissingPrefix} {
		r := Replica{Note: Note{State: expired(70, week), Defaults: week}, Limit: 100, EpochEnd: func(kafka.LeaderEpoch) kafka.Offset { return kafka.NoOffset }}
		leader, view := Note{State: expired(50, week), Defaults: leaderDefaults}, ViewOf(50, nil)
		if r.State = r.Learn(r.Note, FromSelf).State; !r.FollowerSends(view) {
			t.Fatal("the follower does not compare the defaults")
		}
		if r.State = r.Learn(leader, FromLeader).State; r.FollowerSends(view) != (want != NoGap) {
			t.Errorf("%+v: after the reply, the follower sends a note: %t", leaderDefaults, r.FollowerSends(view))
		}
		r.Defaults, leader.Defaults, leader.Retains = month, month, 70
		if got := r.Learn(leader, FromLeader).Gap; got != want {
			t.Errorf("%+v: after all defaults were raised, got gap %d, want %d", leaderDefaults, got, want)
		}
	}
}

func TestOnlyAClientsRequestErases(t *testing.T) {
	r := Replica{Limit: 100, LatestEpoch: 2, EpochEnd: func(kafka.LeaderEpoch) kafka.Offset { return kafka.NoOffset }}
	for name, c := range map[string]struct {
		leader Note
		want   Proof
	}{
		"a client's request":              {Note{State: State{}.Erase(Proof{30, 2}).Request(Proof{50, 2})}, Proof{30, 2}},
		"a mirror or tiered retention":    {Note{State: requested(50, 2)}, Proof{}},
		"a leader that runs Apache Kafka": {LegacyNote(50, 2), Proof{}},
	} {
		if got := r.Learn(c.leader, FromLeader).State; got.Erased != c.want || got.Start != 50 {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestNoteEncoding(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		offset := func() kafka.Offset { return kafka.Offset(rapid.Int64Min(0).Draw(t, "offset")) }
		proof := func() Proof { return Proof{offset(), kafka.LeaderEpoch(rapid.Int32().Draw(t, "epoch"))} }
		defaults := rapid.Make[Defaults]()
		s := State{Requested: proof(), Expired: proof(), Basis: defaults.Draw(t, "basis"), Inherited: offset(), Purge: Purge{offset(), rapid.Uint64().Draw(t, "id")}}
		s.Agreed, s.Settled, s.LateEpochStart = rapid.Bool().Draw(t, "agreed"), offset(), offset()
		want := Note{State: s.StartingAt(offset()), Defaults: defaults.Draw(t, "defaults"), Retains: offset()}
		data := want.Append(nil)
		if got, err := ParseNote(append(data, 1, 0, 0, 3)); got != want || err != nil {
			t.Fatalf("got %+v, %v", got, err)
		}
		if want.Requested.Offset > 0 {
			want.State = want.Erase(want.Requested)
			if got, err := ParseNote(want.Append(nil)); got != want || err != nil {
				t.Fatalf("with a client's request, got %+v, %v", got, err)
			}
		}
		if got, err := ParseNote(data[:rapid.IntRange(0, len(data)-1).Draw(t, "length")]); got != (Note{}) || err == nil {
			t.Fatalf("a truncated note gave %+v, %v", got, err)
		}
	})
}

func FuzzParseNote(f *testing.F) {
	f.Add(Note{State: expired(50, week), Defaults: week, Retains: 70}.Append(nil))
	f.Fuzz(func(t *testing.T, data []byte) {
		if n, _ := ParseNote(data); n.Start < 0 || n.Proven() > n.Start {
			t.Errorf("accepted %+v", n)
		}
	})
}

func TestRepeatedRequestCoversLaterEpochs(t *testing.T) {
	if got := requested(50, 1).Request(Proof{50, 4}).Request(Proof{50, 2}).Requested; got != (Proof{50, 4}) {
		t.Errorf("got %+v", got)
	}
}

func TestInheritedStartDoesNotExtendAProofToLaterEpochs(t *testing.T) {
	s := requested(50, 1)
	s.Inherited = 50
	r := Replica{Note: Note{State: s}, Limit: 100, LatestEpoch: 4, EpochEnd: func(kafka.LeaderEpoch) kafka.Offset { return kafka.NoOffset }}
	if got := r.Learn(r.Note, FromLeader).State.Requested; got != s.Requested {
		t.Errorf("got %+v", got)
	}
}
