package listener

import (
	"context"
	"fmt"
	"net/netip"
	"sync"

	"kvorum/internal/bounded/fair"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// Budget limits the memory, in bytes, held by all requests of a process. All listeners share one Budget. It is split into two equal pools. A request
// first acquires the size of its frame, before the body is read, and then the memory that decoding may allocate (protocol.Checked.Cost), before it is
// decoded. Waiting cannot deadlock, because every request acquires in this order and a request that holds both waits for neither again. Both are
// released when the response has been written. A handler that no longer needs the frame can release it earlier, so that a Produce request that waits
// for an unavailable replica does not block other requests.
//
// One eighth of each pool is reserved for small requests, so that heartbeats and metadata fetches proceed while large frames wait for each other. A
// frame that is larger than its pool waits until it is the only large frame. Any request within Kafka's limits is therefore admitted, however small
// the budget is.
//
// One principal can use the whole budget. Each pool has an eighth more for the other principals, so that a client that stalls in the middle of its
// frames, or does not read its responses, does not stop them.
//
// The frames of unauthenticated connections use a separate small pool, so they cannot starve authenticated clients. Most SASL frames are small enough
// not to need it.
type Budget struct {
	pools
	preAuth authPool
	idle    largeFrames

	mu     sync.Mutex
	shares map[fair.Owner]*share
}

// pools has the pools in the order in which a request acquires them.
type pools struct {
	frames, decoded pool
	// documents limits the large JSON documents that are handled concurrently. It is additional, so that they delay no other request.
	documents pool
}

func (p *pools) share() pools { return pools{p.frames.share(), p.decoded.share(), p.documents.share()} }

// share is the part of a Budget that one owner can use. It exists while the owner has connections.
type share struct {
	pools
	owner fair.Owner
	conns int // guarded by Budget.mu
}

// These sizes are in bytes.
const (
	// DefaultBudget fits one frame at Kafka's limit of 100 MiB, and the decoded form of any request that a cluster with 100,000 partitions sends.
	DefaultBudget = 256 << 20
	// MinBudget is the smallest budget that can decode the requests that clients send routinely.
	MinBudget = 16 << 20
	// authPoolSize is the memory for unauthenticated connections. It fits more than a dozen SASL frames of the maximum size.
	authPoolSize = 16 * protocol.MaxFrameBeforeAuth
	// smallFrame is the largest frame that can use the reserved eighth of the pool.
	smallFrame = 64 << 10
	smallCost  = 256 << 10
	// pipelinedRequestCost is the charge for a request that waits while later requests on its connection proceed. It covers the goroutine and the
	// handler's state.
	pipelinedRequestCost = 16 << 10
	// unchargedAuthFrame is the largest frame that an unauthenticated connection can send without being charged. It fits a password, or a token without
	// many groups. A connection itself costs twice as much, and the number of connections is limited.
	unchargedAuthFrame = 8 << 10
)

// NewBudget returns a Budget of the given size. It panics if bytes is less than MinBudget.
func NewBudget(bytes int64) *Budget {
	if bytes < MinBudget {
		panic(fmt.Sprintf("listener: budget of %d bytes is below the minimum of %d", bytes, MinBudget))
	}
	all := pools{frames: newPool(bytes/2, smallFrame), decoded: newPool(bytes/2, smallCost), documents: newPool(bytes/2, smallCost)}
	return &Budget{
		pools: all, shares: map[fair.Owner]*share{}, preAuth: authPool{from: map[netip.Addr]int64{}},
		idle: largeFrames{limit: bytes}, // the frames that fit their pool together, in buffers of up to twice their size
	}
}

// acquire blocks until memory is available for a frame of the given size from c.
func (b *Budget) acquire(ctx context.Context, c *conn, bytes int64) (lease, error) {
	switch {
	case c.principal.Load() != nil:
		return c.pools().frames.acquire(ctx, bytes)
	case bytes <= unchargedAuthFrame:
		return lease{}, nil
	}
	return b.preAuth.acquire(ctx, c.addr.Addr(), bytes, func() { c.endLogged(TooMany, errSlowAuthFrame) })
}

// join returns the share of an owner for one of its connections, which must call leave after it has released its memory.
func (b *Budget) join(owner fair.Owner) *share {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.shares[owner]
	if s == nil {
		s = &share{pools: b.share(), owner: owner}
		b.shares[owner] = s
	}
	s.conns++
	return s
}

func (b *Budget) leave(s *share) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if s.conns--; s.conns == 0 {
		delete(b.shares, s.owner)
	}
}

// pools returns the pools that the requests of an authenticated connection are charged to. A re-authentication cannot change the principal.
func (c *conn) pools() *pools {
	c.joined.Do(func() { c.share = c.l.cfg.Budget.join(fair.OwnerOf(c.principal.Load().Name, c.addr.Addr())) })
	return &c.share.pools
}

// reserveDecoding waits for the memory that decoding a request may allocate, and adds the charges to f. It returns false if the connection is closed
// instead. Before authentication, nothing is charged, so the cost must be proportional to the frame.
func (c *conn) reserveDecoding(x *exchange, f *frame, checked *protocol.Checked) bool {
	cost := int64(checked.Cost)
	if c.principal.Load() == nil {
		limit := int64(unchargedAuthFrame + 2*len(f.bytes))
		if cost > limit {
			x.closeAfterPending(BadRequest, fmt.Errorf("decoding %s would take %d bytes, but the limit before authentication is %d", checked.Key, cost, limit))
		}
		return cost <= limit
	}
	own := c.pools()
	if cost > own.decoded.max+protocol.Overhead(checked.Key) {
		x.closeAfterPending(BadRequest, errcode.New(errcode.InvalidRequest,
			"decoding %s would take %d bytes, the budget has %d; send smaller requests or raise queued.max.request.bytes", checked.Key, cost, own.decoded.max))
		return false
	}
	var free bool
	var err error
	if f.decoded, free = own.decoded.try(cost); !free {
		x.handOffRead()
		f.decoded, err = own.decoded.acquire(x.Context, cost)
	}
	if n := int64(checked.DocumentCost()); err == nil && n > smallCost {
		x.handOffRead()
		f.document, err = own.documents.acquire(x.Context, min(n, own.documents.max/2)) // A handler may send a document to its own node.
	}
	return err == nil
}
