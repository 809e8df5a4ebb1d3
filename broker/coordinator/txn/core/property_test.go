package core

import (
	"maps"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/protocol/errcode"
)

// competitors models producers that share a transactional ID and send arbitrary requests at any time.
type competitors struct {
	*world
	rt       *rapid.T
	clients  []*client
	pending  map[logcore.Token]request // requests without a response yet
	assigned map[Producer]*client
	done     int // requests that succeeded
}

type client struct {
	is, was Producer
	version int16 // protocol version
}

type request struct {
	by    *client
	event logcore.Event
}

func (r *competitors) client() *client { return rapid.SampledFrom(r.clients).Draw(r.rt, "client") }

// as returns the client's current producer or, to simulate a delayed request, its previous one.
func (r *competitors) as(c *client) Producer {
	if rapid.IntRange(0, 4).Draw(r.rt, "late") == 0 {
		return c.was
	}
	return c.is
}

func (r *competitors) request(c *client, e logcore.Event) {
	r.pending[r.send(e)] = request{c, e}
	r.deliver()
}

// deliver passes the available responses to the clients. It checks that no producer ID and epoch is assigned to two clients and that every
// acknowledged commit is in the log.
func (r *competitors) deliver() {
	for _, token := range slices.Sorted(maps.Keys(r.pending)) {
		a, ok := r.responses[token]
		if !ok {
			continue
		}
		q := r.pending[token]
		delete(r.pending, token)
		if a.NeedsID {
			r.request(q.by, r.withID(q.event))
			return // the nested call delivered the remaining responses
		}
		if a.Code != errcode.None {
			continue
		}
		r.done++
		if other := r.assigned[a.Producer]; other != nil && other != q.by || a.Producer.Epoch < 0 || a.Producer.Epoch == maxEpoch {
			r.rt.Fatalf("%T %+v returned %v, which is invalid or belongs to another client", q.event, q.event, a.Producer)
		}
		r.assigned[a.Producer] = q.by
		if e, ok := q.event.(End); ok && e.Commit && !r.committed(e) {
			r.rt.Fatalf("%+v was acknowledged as committed, but the log has no such record", e)
		}
		if _, adds := q.event.(Add); !adds && a.Producer != q.by.is {
			q.by.was, q.by.is = q.by.is, a.Producer
		}
	}
}

// committed reports whether the log has the PrepareCommit record of a producer's transaction.
func (r *competitors) committed(end End) bool {
	p := end.Producer
	if end.Version >= 2 {
		p.Epoch++
	}
	for _, record := range r.log {
		if e, err := parse("", record.Value); err == nil && e.state == kmsg.TransactionStatePrepareCommit && e.current == p {
			return true
		}
	}
	return false
}

// checkTransitions checks that each Prepare record is directly followed by its Complete record and that each commit follows an ongoing transaction.
func (r *competitors) checkTransitions() {
	before := kmsg.TransactionStateEmpty
	for i, record := range r.log {
		e, err := parse("", record.Value)
		if err != nil {
			r.rt.Fatal(err)
		}
		follows := map[kmsg.TransactionState]bool{
			kmsg.TransactionStatePrepareCommit: e.state == kmsg.TransactionStateCompleteCommit,
			kmsg.TransactionStatePrepareAbort:  e.state == kmsg.TransactionStateCompleteAbort,
			kmsg.TransactionStateOngoing:       !e.idle(),
		}
		if ok, known := follows[before]; known && !ok || !known && e.state == kmsg.TransactionStatePrepareCommit {
			r.rt.Fatalf("record %d has state %s after %s", i, e.state, before)
		}
		before = e.state
	}
}

func TestCompetingProducers(t *testing.T) {
	done := 0
	rapid.Check(t, func(rt *rapid.T) {
		r := &competitors{rt: rt, pending: map[logcore.Token]request{}, assigned: map[Producer]*client{}}
		level := rapid.SampledFrom(versions).Draw(rt, "version")
		r.world = newWorld(t, level)
		for range 2 { // at level 2, clients of both versions coexist
			version := min(level, rapid.SampledFrom(versions).Draw(rt, "client version"))
			r.clients = append(r.clients, &client{NoProducer, NoProducer, version})
		}
		r.request(r.clients[0], initialized(NoProducer))
		r.setEpoch(rapid.Int16Range(0, maxEpoch-1).Draw(rt, "epoch"))
		rt.Repeat(map[string]func(*rapid.T){
			"begin": func(*rapid.T) { r.request(r.client(), initialized(NoProducer)) },
			"reinitialize": func(*rapid.T) {
				if c := r.client(); c.is != NoProducer {
					r.request(c, initialized(r.as(c)))
				}
			},
			"add": func(rt *rapid.T) {
				c := r.client()
				r.request(c, adding(r.as(c), c.version, rapid.SampledFrom([]string{"a", "b"}).Draw(rt, "topic")))
			},
			"end": func(rt *rapid.T) {
				c := r.client()
				r.request(c, ending(r.as(c), rapid.Bool().Draw(rt, "commit"), c.version))
			},
			"work":    func(*rapid.T) { r.work(); r.deliver() },
			"advance": func(rt *rapid.T) { r.advance(rapid.Int64Range(1, 6000).Draw(rt, "ms")); r.deliver() },
			"fail":    func(*rapid.T) { r.fail(); clear(r.pending) },
			"":        func(*rapid.T) { r.check() },
		})
		for range 5 { // requests that need a new producer ID are resubmitted
			r.work()
			r.deliver()
		}
		r.checkTransitions()
		if len(r.waiting) > 0 {
			rt.Fatalf("%d requests have no response", len(r.waiting))
		}
		done += r.done
	})
	if done == 0 {
		t.Error("no request succeeded")
	}
}
