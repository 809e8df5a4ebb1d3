package core

import (
	"sort"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// parkedReply is a reply that waits for its records to commit. If the change is visible to clients, the reply then also waits for the brokers to
// apply it.
type parkedReply struct {
	id         uint64
	need       kafka.Offset // the committed end offset that releases the reply
	deadlineMs int64        // 0 for no deadline
	response   kmsg.Response
	err        *errcode.Error
	brokers    bool  // wait for the brokers after the commit
	giveUpMs   int64 // when to stop waiting for the brokers; 0 before the commit
}

// parkedReplies holds replies in two stages. Both lists are sorted by need, because offsets are assigned in log order.
type parkedReplies struct {
	uncommitted []parkedReply
	propagating []parkedReply
}

func (p *parkedReplies) len() int { return len(p.uncommitted) + len(p.propagating) }

func (p *parkedReplies) add(r parkedReply) { p.uncommitted = append(p.uncommitted, r) }

// cancel drops a reply whose caller is no longer waiting.
func (p *parkedReplies) cancel(id uint64) {
	drop := func(list []parkedReply) []parkedReply {
		for i := range list {
			if list[i].id == id {
				return append(list[:i], list[i+1:]...)
			}
		}
		return list
	}
	p.uncommitted = drop(p.uncommitted)
	p.propagating = drop(p.propagating)
}

// failAll releases all parked replies. Replies whose records are committed are sent unchanged. The others fail with err, because their outcome is
// unknown.
func (p *parkedReplies) failAll(out *Effects, err *errcode.Error) {
	for _, r := range p.propagating {
		out.Replies = append(out.Replies, r.reply())
	}
	for _, r := range p.uncommitted {
		out.Replies = append(out.Replies, Reply{ID: r.id, Err: err})
	}
	p.uncommitted, p.propagating = nil, nil
}

func (r *parkedReply) reply() Reply {
	return Reply{ID: r.id, Response: r.response, Err: r.err, End: r.need}
}

// release advances the replies whose records are committed, and sends the replies that have nothing left to wait for.
func (c *Core) release() {
	end := c.end()
	p := &c.parked
	n := 0
	for ; n < len(p.uncommitted) && p.uncommitted[n].need <= end; n++ {
		r := p.uncommitted[n]
		if r.brokers && c.cfg.PropagationWaitMs > 0 && r.err == nil {
			r.giveUpMs = c.now + c.cfg.PropagationWaitMs
			p.propagating = append(p.propagating, r)
			continue
		}
		c.out.Replies = append(c.out.Replies, r.reply())
	}
	p.uncommitted = p.uncommitted[n:]
	c.releasePropagated()
	c.expireParked()
}

// waitsBetween reports whether a reply with from < need <= to is waiting for the brokers.
func (p *parkedReplies) waitsBetween(from, to kafka.Offset) bool {
	i := sort.Search(len(p.propagating), func(i int) bool { return p.propagating[i].need > from })
	return i < len(p.propagating) && p.propagating[i].need <= to
}

// releasePropagated sends the replies whose records every unfenced broker has applied, or whose propagation wait has expired.
func (c *Core) releasePropagated() {
	p := &c.parked
	if len(p.propagating) == 0 {
		return
	}
	seen := c.seenByAll()
	n := 0
	for ; n < len(p.propagating); n++ {
		r := p.propagating[n]
		if r.need > seen && c.now < r.giveUpMs {
			break
		}
		if r.need > seen {
			c.stats.RepliesWithoutWait++
			c.noteLate(r.need)
			c.noteStuck(r.need)
		}
		c.out.Replies = append(c.out.Replies, r.reply())
	}
	p.propagating = p.propagating[n:]
}

// expireParked fails uncommitted replies with REQUEST_TIMED_OUT at the client's deadline. Their records stay in the pipeline, so the client must not
// assume either outcome.
func (c *Core) expireParked() {
	p := &c.parked
	kept := p.uncommitted[:0]
	for _, r := range p.uncommitted {
		if r.deadlineMs > 0 && c.now >= r.deadlineMs {
			c.out.Replies = append(c.out.Replies, Reply{ID: r.id, Err: errcode.New(errcode.RequestTimedOut,
				"timed out waiting for the quorum to commit the request; the change may still take effect")})
			continue
		}
		kept = append(kept, r)
	}
	p.uncommitted = kept
}

// nextDeadline returns the earliest time at which release must run, or 0 if no reply is waiting.
func (p *parkedReplies) nextDeadline() int64 {
	var next int64
	earliest := func(t int64) {
		if t > 0 && (next == 0 || t < next) {
			next = t
		}
	}
	for i := range p.uncommitted {
		earliest(p.uncommitted[i].deadlineMs)
	}
	if len(p.propagating) > 0 {
		earliest(p.propagating[0].giveUpMs)
	}
	return next
}
