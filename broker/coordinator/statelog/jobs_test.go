package statelog

import (
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/tidwall/btree"

	"kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/kafka"
)

// jobs is a minimal State that uses every feature of the runtime and follows the steps in the package comment. It has counters, leases that expire,
// and jobs. A job is recorded, executed externally and then recorded as done, like a transaction and its markers.
type jobs struct {
	end     kafka.Offset
	entries btree.Map[string, string]
	// waiting holds the requests that are waiting for a job to finish. It is not persisted.
	waiting btree.Map[string, core.Token]
}

// Client events. Each value is the name of a counter, job or lease.
type (
	add      string // responds with the new counter value
	start    string // responds when the job is done
	lease    string // responds immediately; the lease expires after Env.World milliseconds
	leaseAll string // takes one lease per letter, using as many batches as necessary; the letters up to a period are atomic
	finished string // reports that the job was executed
	release  string // ends all leases, using as many batches as necessary
)

const (
	leaseTimer core.TimerKind = iota
	prepared                  = "prepared"
	done                      = "done"
)

func newJobs() core.State { return new(jobs) }

var nothing = core.Record{Key: []byte("nothing")}

func (s *jobs) Clone() core.State {
	return &jobs{s.end, *s.entries.Copy(), *s.waiting.Copy()}
}

func (s *jobs) End() kafka.Offset { return s.end }

func (s *jobs) Advance(end kafka.Offset) { s.end = max(s.end, end) }

func (s *jobs) Load(at kafka.Offset, _ kafka.ProducerID, key, value []byte) error {
	if value == nil {
		s.entries.Delete(string(key))
	} else {
		s.entries.Set(string(key), string(value))
	}
	s.Advance(at + 1)
	return nil
}

func (s *jobs) LoadEnd(at kafka.Offset, _ kafka.ProducerID, _ bool) { s.Advance(at + 1) }

func (s *jobs) Step(env core.Env, token core.Token, e core.Event) (out core.Effects) {
	write := func(key string, value []byte) {
		r := core.Record{Key: []byte(key), Value: value}
		if err := s.Load(s.end, -1, r.Key, r.Value); err != nil {
			panic(err)
		}
		out.Records = append(out.Records, r)
	}
	respond := func(t core.Token, a any) { out.Replies = append(out.Replies, core.Reply{Token: t, Response: a}) }
	leased := func(key string) {
		out.Timers = append(out.Timers, core.TimerChange{Timer: core.Timer{Kind: leaseTimer, Of: key}, AtMs: env.NowMs + env.World.(int64)})
	}
	switch e := e.(type) {
	case add:
		n := s.counter(string(e)) + 1
		write("counter "+string(e), binary.BigEndian.AppendUint64(nil, uint64(n)))
		respond(token, n)
	case start:
		if was, ok := s.entries.Get("job " + string(e)); ok {
			respond(token, was)
			break
		}
		write("job "+string(e), []byte(prepared))
		s.waiting.Set(string(e), token)
		out.Tasks = append(out.Tasks, string(e))
	case finished:
		if was, _ := s.entries.Get("job " + string(e)); was == prepared {
			write("job "+string(e), []byte(done))
		}
		if t, ok := s.waiting.Delete(string(e)); ok {
			respond(t, done)
		}
		respond(token, done)
	case lease:
		write("lease "+string(e), []byte{})
		leased("lease " + string(e))
		respond(token, nil)
	case leaseAll:
		out.Splittable, out.AtomicPrefix = true, strings.IndexByte(string(e), '.')+1
		for _, letter := range e {
			write("lease "+string(letter), []byte{})
			leased("lease " + string(letter))
		}
		respond(token, nil)
	case release:
		out.Splittable = true
		for _, key := range s.entries.Keys() {
			if strings.HasPrefix(key, "lease ") {
				write(key, nil)
			}
		}
		respond(token, nil)
	case core.RolledBack:
		for _, r := range e.Requests {
			if name, ok := r.Event.(start); ok {
				if waits, _ := s.waiting.Get(string(name)); waits == r.Token {
					s.waiting.Delete(string(name))
				}
			}
		}
	case core.Fired:
		write(e.Timer.Of, nil)
	case core.Loaded:
		s.entries.Scan(func(key, value string) bool {
			if name, ok := strings.CutPrefix(key, "job "); ok && value == prepared {
				out.Tasks = append(out.Tasks, name)
			}
			if strings.HasPrefix(key, "lease ") {
				leased(key)
			}
			return true
		})
	default:
		panic(fmt.Sprintf("unexpected event type %T", e))
	}
	return out
}

func (s *jobs) counter(name string) int64 {
	v, ok := s.entries.Get("counter " + name)
	if !ok {
		return 0
	}
	return int64(binary.BigEndian.Uint64([]byte(v)))
}

func (s *jobs) String() string {
	var b strings.Builder
	s.entries.Scan(func(k, v string) bool { fmt.Fprintf(&b, "%s %q\n", k, v); return true })
	return b.String()
}
