//go:build processes

package upgrade

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/broker"
	"kvorum/integration/kit/history"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

const (
	// callTimeout limits one operation. After a timeout, the outcome is unknown.
	callTimeout = 5 * time.Second
	// pause is the delay between a client's operations. It keeps the load light on two cores.
	pause = 5 * time.Millisecond
	// operations is the number of operations acknowledged between two steps of the upgrade, so that each step has data that it could lose.
	operations = 100
	// quotaUsers is the number of users whose quotas are changed repeatedly.
	quotaUsers = 8
)

// traffic runs two clients of the controllers. One creates topics and deletes every third topic, and the other alters quotas.
type traffic struct {
	addresses []string
	topics    *history.History

	mu      sync.Mutex
	quotas  map[string]quota // by user
	defects []string         // errors that a restart does not explain

	stop    context.CancelFunc
	running sync.WaitGroup
	created atomic.Pointer[time.Time] // send time of the last acknowledged topic creation
	altered atomic.Pointer[time.Time] // send time of the last acknowledged quota change
	acked   atomic.Int64              // number of acknowledged operations
}

// quota holds the last acknowledged and the last requested value of a user's quota. The values only increase.
type quota struct{ acked, requested float64 }

func startTraffic(t *testing.T, addresses []string) *traffic {
	tr := &traffic{addresses: addresses, topics: history.New(), quotas: map[string]quota{}}
	ctx, stop := context.WithCancel(t.Context())
	tr.stop = stop
	for _, work := range []func(context.Context, *link, int){tr.topic, tr.quota} {
		tr.running.Go(func() {
			l := &link{traffic: tr}
			defer l.close()
			for n := 0; ctx.Err() == nil; n++ {
				work(ctx, l, n)
				time.Sleep(pause)
			}
		})
	}
	t.Cleanup(tr.finish)
	return tr
}

// finish stops the clients and waits for them.
func (tr *traffic) finish() {
	tr.stop()
	tr.running.Wait()
}

// topic creates one topic, and deletes it if n is a multiple of 3.
func (tr *traffic) topic(ctx context.Context, l *link, n int) {
	name := fmt.Sprintf("topic-%d", n)
	start := time.Now()
	req, resp := kmsg.NewPtrCreateTopicsRequest(), kmsg.NewPtrCreateTopicsResponse()
	req.Version, req.TimeoutMillis = 7, int32(callTimeout.Milliseconds())
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, 3, 3
	req.Topics = append(req.Topics, topic)
	tr.topics.Created(name, history.Maybe, kafka.ZeroUUID)
	if !l.call(ctx, req, resp, func() int16 { return resp.Topics[0].ErrorCode }) {
		return
	}
	tr.topics.Created(name, history.Acknowledged, resp.Topics[0].TopicID)
	tr.created.Store(&start)
	tr.acked.Add(1)
	if n%3 != 0 {
		return
	}
	remove, removed := kmsg.NewPtrDeleteTopicsRequest(), kmsg.NewPtrDeleteTopicsResponse()
	remove.Version, remove.TimeoutMillis = 6, int32(callTimeout.Milliseconds())
	gone := kmsg.NewDeleteTopicsRequestTopic()
	gone.Topic = &name
	remove.Topics = append(remove.Topics, gone)
	tr.topics.Deleted(name, history.Maybe)
	if l.call(ctx, remove, removed, func() int16 { return removed.Topics[0].ErrorCode }) {
		tr.topics.Deleted(name, history.Acknowledged)
		tr.acked.Add(1)
	}
}

// quotaKey is the quota that is altered.
const quotaKey = "producer_byte_rate"

// quota raises the quota of one user.
func (tr *traffic) quota(ctx context.Context, l *link, n int) {
	user, value, start := fmt.Sprintf("user-%d", n%quotaUsers), float64(n+1), time.Now()
	req, resp := kmsg.NewPtrAlterClientQuotasRequest(), kmsg.NewPtrAlterClientQuotasResponse()
	req.Version = 1
	entry, part, op := kmsg.NewAlterClientQuotasRequestEntry(), kmsg.NewAlterClientQuotasRequestEntryEntity(),
		kmsg.NewAlterClientQuotasRequestEntryOp()
	part.Type, part.Name = "user", &user
	op.Key, op.Value = quotaKey, value
	entry.Entity, entry.Ops = append(entry.Entity, part), append(entry.Ops, op)
	req.Entries = append(req.Entries, entry)
	tr.note(user, func(q *quota) { q.requested = value })
	if !l.call(ctx, req, resp, func() int16 { return resp.Entries[0].ErrorCode }) {
		return
	}
	tr.note(user, func(q *quota) { q.acked = value })
	tr.altered.Store(&start)
	tr.acked.Add(1)
}

func (tr *traffic) note(user string, change func(*quota)) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	q := tr.quotas[user]
	change(&q)
	tr.quotas[user] = q
}

// awaitAcksAfter waits until a topic creation and a quota change that were sent after moment have been acknowledged, along with a fixed number of
// further operations.
func (tr *traffic) awaitAcksAfter(t *testing.T, moment time.Time) {
	t.Helper()
	goal := tr.acked.Load() + operations
	for deadline := time.Now().Add(waitTimeout); ; time.Sleep(time.Millisecond) {
		created, altered := tr.created.Load(), tr.altered.Load()
		if tr.acked.Load() >= goal && created != nil && altered != nil && created.After(moment) && altered.After(moment) {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("fewer than %d operations were acknowledged within %v of %v; the last creation and quota change were sent at %v and %v",
				operations, waitTimeout, moment, created, altered)
		}
	}
}

// check compares the acknowledged operations with a metadata image and returns the violations.
func (tr *traffic) check(im *image.Image) []string {
	have := map[string]kafka.TopicID{}
	for topic := range im.Topics() {
		have[topic.Name] = topic.ID
	}
	violations := append(tr.topics.Check(history.Observed{Topics: have}), tr.defects...)
	for user, q := range tr.quotas {
		got := 0.0
		if set := im.ClientQuota(image.QuotaEntity{User: image.QuotaName{Set: true, Name: user}}); set != nil {
			got, _ = set.Get(quotaKey)
		}
		if got < q.acked || got > q.requested {
			violations = append(violations, fmt.Sprintf("lost-quota: %s: acknowledged %v, requested up to %v, found %v", user, q.acked,
				q.requested, got))
		}
	}
	return violations
}

// link is a client's connection to the controller that it assumes to be active.
type link struct {
	*traffic
	at   int
	conn *broker.Conn
}

// call sends a request once and reports whether it succeeded. After a failure, the client moves to the next address. A non-retriable error cannot be
// explained by a restart and is recorded as a defect.
func (l *link) call(ctx context.Context, req kmsg.Request, resp kmsg.Response, code func() int16) bool {
	if l.conn == nil {
		conn, err := broker.Dial(ctx, l.addresses[l.at], "upgrade")
		if err != nil {
			l.next()
			return false
		}
		l.conn = conn
	}
	if err := l.conn.Call(req, resp, callTimeout); err != nil {
		l.next()
		return false
	}
	err := kerr.ErrorForCode(code())
	if err == nil {
		return true
	}
	if !kerr.IsRetriable(err) {
		l.mu.Lock()
		l.defects = append(l.defects, fmt.Sprintf("rejected: %s by %s: %v", kmsg.NameForKey(req.Key()), l.addresses[l.at], err))
		l.mu.Unlock()
	}
	l.next()
	return false
}

func (l *link) next() {
	l.close()
	l.at = (l.at + 1) % len(l.addresses)
}

func (l *link) close() {
	if l.conn != nil {
		l.conn.Close()
		l.conn = nil
	}
}
