package core

import (
	"encoding/binary"
	"fmt"
	"slices"
	"sort"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/consumer"
	"kvorum/broker/coordinator/group/core/kind"
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/kafka"
)

// harness is a test shell in which every append commits immediately. It keeps all records, so that the State can be replayed from them.
type harness struct {
	t       testing.TB
	state   *State
	config  Config
	nowMs   int64
	aheadMs int64 // offset of the wall clock from nowMs
	ids     uint64
	tokens  logcore.Token
	log     []logged
	timers  map[logcore.Timer]int64
	// parked holds the requests that have no response yet.
	parked map[logcore.Token]kmsg.Request
	// responses holds the responses to the last event. onResponse, if not nil, is called for each response.
	responses  []logcore.Reply
	onResponse func(logcore.Reply)
}

type logged struct {
	at       kafka.Offset
	producer kafka.ProducerID
	record   logcore.Record
	end      bool // transaction marker
	commit   bool
}

func newHarness(t testing.TB) *harness {
	c := Defaults
	return &harness{t: t, state: NewState(), config: c, nowMs: 1000, timers: map[logcore.Timer]int64{}, parked: map[logcore.Token]kmsg.Request{}}
}

func (w *harness) env() Env {
	w.ids++
	e := Env{NowMs: w.nowMs, WallMs: w.nowMs + w.aheadMs, Config: &w.config}
	binary.BigEndian.PutUint64(e.Random[8:], w.ids)
	return e
}

// step processes an event and applies its effects.
func (w *harness) step(e logcore.Event) Effects {
	w.t.Helper()
	at := w.state.End()
	if r, ok := e.(Request); ok {
		w.parked[r.Token] = r.Body
	}
	out := w.state.Step(w.env(), e)
	producer := kafka.ProducerID(-1)
	if out.Transaction != nil {
		producer = out.Transaction.Producer
	}
	for _, r := range out.Records {
		w.log = append(w.log, logged{at: at, producer: producer, record: r})
		at++
	}
	if at != w.state.End() {
		w.t.Fatalf("state ends at offset %d, but the log ends at %d", w.state.End(), at)
	}
	for _, c := range out.Timers {
		if c.AtMs == 0 {
			delete(w.timers, c.Timer)
		} else {
			w.timers[c.Timer] = c.AtMs
		}
	}
	w.responses = out.Replies
	for _, a := range out.Replies {
		if _, ok := w.parked[a.Token]; !ok {
			w.t.Fatalf("response for token %d, which is not pending: %+v", a.Token, a.Response)
		}
		delete(w.parked, a.Token)
		if w.onResponse != nil {
			w.onResponse(a)
		}
	}
	return out
}

// endTransaction ends a producer's transaction.
func (w *harness) endTransaction(producer kafka.ProducerID, commit bool) {
	w.log = append(w.log, logged{at: w.state.End(), producer: producer, end: true, commit: commit})
	w.state.LoadEnd(w.state.End(), producer, commit)
	w.responses = nil
}

// request sends a request. If the response is immediate, it is stored in w.responses.
func (w *harness) request(client string, body kmsg.Request) (logcore.Token, Effects) {
	w.t.Helper()
	w.tokens++
	return w.tokens, w.step(Request{Token: w.tokens, Client: Client{ID: client, Host: "/127.0.0.1"}, Body: body})
}

// advance advances the clock and fires the due timers in order. It returns their effects.
func (w *harness) advance(ms int64) []Effects {
	w.t.Helper()
	var all []Effects
	until := w.nowMs + ms
	for {
		var due []logcore.Timer
		for timer, at := range w.timers {
			if at <= until {
				due = append(due, timer)
			}
		}
		if len(due) == 0 {
			break
		}
		next := slices.MinFunc(due, func(a, b logcore.Timer) int {
			if d := w.timers[a] - w.timers[b]; d != 0 {
				return int(d)
			}
			return strings.Compare(fmt.Sprint(a), fmt.Sprint(b))
		})
		w.nowMs = max(w.nowMs, w.timers[next])
		delete(w.timers, next)
		all = append(all, w.step(logcore.Fired{Timer: next}))
	}
	w.nowMs = until
	return all
}

// replayed returns the State folded from the whole log.
func (w *harness) replayed() *State { return fold(w.t, w.log) }

func fold(t testing.TB, log []logged) *State {
	s := NewState()
	for _, l := range log {
		if l.end {
			s.LoadEnd(l.at, l.producer, l.commit)
			continue
		}
		if err := s.Load(l.at, l.producer, l.record.Key, l.record.Value); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

// describe formats everything in a State that a failover must preserve. Settled groups are shown in full, and rebalancing groups only by ID.
func (s *State) describe(settled map[string]bool) string {
	var b strings.Builder
	for _, g := range s.groups.Values() {
		if settled != nil && !settled[g.id] {
			fmt.Fprintf(&b, "group %s\n", g.id)
			continue
		}
		fmt.Fprintf(&b, "group %s %v since %d type %q protocol %v generation %d leader %q topics %v %v\n",
			g.id, g.phase, g.sinceMs, g.protocolType, kind.Text(g.protocol), g.generation, g.leader, g.topicsKnown, g.topics.Keys())
		for _, m := range g.all() {
			fmt.Fprintf(&b, "  %s %q %s %s %d %d %q %q\n", m.id, kind.Text(m.instance), m.clientID, m.clientHost,
				m.rebalanceTimeoutMs, m.sessionTimeoutMs, m.metadata(g.protocol), m.assignment)
		}
		var static []string
		g.static.Scan(func(i, id string) bool { static = append(static, i+"="+id); return true })
		fmt.Fprintf(&b, "  static %v\n", static)
	}
	s.modernGroups.Scan(func(id string, o *modernGroup) bool {
		a := kmsg.ConsumerGroupDescribeResponse{Version: 1}
		if g, ok := o.Group.(*consumer.Group); ok {
			a.Groups = append(a.Groups, g.Describe(nil, consumer.Defaults.Assignors))
		}
		fmt.Fprintf(&b, "other %s %s %s %v %q\n", id, o.groupType.name, o.Phase(), o.Keys(), a.AppendTo(nil))
		return true
	})
	s.offsets.Scan(func(k string, c *Committed) bool {
		fmt.Fprintf(&b, "offset %v %+v\n", parseOffsetKey(k), *c)
		return true
	})
	s.retained.Scan(func(k string, c *retainedOffset) bool { fmt.Fprintf(&b, "kept %q %+v\n", k, *c); return true })
	s.pending.Scan(func(k string, c *Committed) bool { fmt.Fprintf(&b, "pending %q %+v\n", k, *c); return true })
	open := s.open.Keys()
	sort.Strings(open)
	fmt.Fprintf(&b, "open %q\n", open)
	return b.String()
}

// settledGroups returns the set of groups that are Empty or Stable.
func (s *State) settledGroups() map[string]bool {
	rest := map[string]bool{}
	s.groups.Scan(func(id string, g *group) bool { rest[id] = g.phase == Empty || g.phase == Stable; return true })
	return rest
}

// check compares the live State with the State replayed from the log.
func (w *harness) check() {
	w.t.Helper()
	rest := w.state.settledGroups()
	if live, again := w.state.describe(rest), w.replayed().describe(rest); live != again {
		w.t.Fatalf("live:\n%s\nreplayed:\n%s", live, again)
	}
}
