package follower

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/internal/loop"
	"kvorum/internal/clock"
	"kvorum/security/link"
)

// A fetcher keeps its connection for as long as the leader responds, because a new connection may need DNS, a KDC and unexpired certificates. To change
// its partitions, it recalls the waiting fetch: it sends another request, which makes a kvorum leader respond to the fetch.

const (
	// recallTimeout is how long a leader may stay silent after a recall before the follower replaces the connection. A shorter timeout
	// would add reconnects to the load of a leader that is merely busy.
	recallTimeout = 3 * time.Second
	// healedRecallTimeout replaces recallTimeout when a leader is reachable again, because the connection may be waiting for a TCP retransmission.
	healedRecallTimeout = 200 * time.Millisecond
	// keepAliveInterval is the interval between the requests of a fetcher without partitions. The leader would otherwise close the connection after
	// connections.max.idle.ms.
	keepAliveInterval = time.Minute
)

// errRecallFailed means that the leader did not respond to a recalled request.
var errRecallFailed = errors.New("the leader did not respond to a recalled request")

// recallFunc makes the leader respond to a request. The fetcher replaces the connection if the leader then sends nothing for the timeout.
type recallFunc func(timeout time.Duration)

// recall recalls the request in flight, if there is one. The caller must hold mu.
func (f *fetcher) recall(timeout time.Duration) {
	if f.pending != nil {
		f.pending(timeout)
	}
}

// checkConnection replaces the connection unless the leader responds on it promptly. A fetcher without a connection dials again immediately.
func (f *fetcher) checkConnection() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.connected.Load() {
		f.recall(healedRecallTimeout)
	} else if f.abort != nil {
		f.abort()
	}
}

// send sends a request that post can recall.
func (f *fetcher) send(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	fetchReq, isFetch := req.(*kmsg.FetchRequest)
	attempt, abandon := clock.WithIdleTimeout(ctx, min(f.parkFor, MaxParking)+f.client.Fetch.Timeout)
	defer abandon()
	recalled, recall := context.WithCancel(context.Background())
	defer recall()
	f.setPending(func(timeout time.Duration) { // before offerParking, so that Unpark is not missed
		recall()
		clock.ShortenIdleTimeout(attempt, timeout)
	})
	defer f.setPending(nil)
	if isFetch && f.parkFor > 0 {
		unpark := f.offerParking(fetchReq)
		defer unpark()
		defer context.AfterFunc(recalled, unpark)()
	}
	resp, err := f.link.DoInterruptible(attempt, recalled, req)
	if err != nil && recalled.Err() != nil && ctx.Err() == nil {
		err = errRecallFailed
	}
	return resp, err
}

func (f *fetcher) setPending(r recallFunc) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.pending = r; f.wasIdle || len(f.posted) > 0 { // a change may have been posted since the request was built
		f.recall(recallTimeout)
	}
	f.wasIdle = false
}

// idle waits until a change is posted, and keeps the connection open in the meantime. The next fetch is recalled, which detects a dead connection.
func (f *fetcher) idle(ctx context.Context) {
	f.endSession()
	if f.link == nil {
		f.sleep(ctx, loop.Forever)
	} else if f.wasIdle = !f.sleep(ctx, keepAliveInterval); !f.wasIdle {
		if _, err := f.send(ctx, link.NewAPIVersionsRequest()); err != nil {
			f.disconnect()
		}
	}
}

// connect opens the connection if there is none. It replaces a connection to an earlier incarnation of the leader, whose machine may have vanished.
func (f *fetcher) connect(ctx context.Context) (err error) {
	if b := f.client.Image().Broker(f.source); b != nil && b.IncarnationID != f.incarnation {
		f.disconnect()
		f.incarnation = b.IncarnationID
	}
	if f.link == nil {
		f.link, err = f.client.Dial(ctx, f.source)
		f.connected.Store(err == nil)
	}
	return err
}

// disconnect closes the connection and ends the session.
func (f *fetcher) disconnect() {
	if f.link != nil {
		f.connected.Store(false)
		f.link.Close()
		f.link, f.wasIdle = nil, false
	}
	f.endSession()
}

func (f *fetcher) endSession() {
	f.parkFor = 0
	f.resetSession()
}
