package quorum

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/protocol/fetch"
	"kvorum/protocol/owntag"
	"kvorum/quorum/core"
	"kvorum/security/link"
)

const (
	// followInterval is the maximum interval at which a standby controller reports its log end offset to the active controller and checks its own
	// registration.
	followInterval = 500 * time.Millisecond
	// followTimeout limits one round of requests to the active controller.
	followTimeout = 2 * time.Second
	// slowResponse is how long a request runs before the standby watches for a new active controller.
	slowResponse = 50 * time.Millisecond
	// maxFollowResponse limits the size of a response. The responses are short, and the records in a Fetch response are limited by MaxBytes.
	maxFollowResponse = maxFetchBytes + 64<<10
	// clientID is the client ID in a controller's requests.
	clientID = "kvorum-controller"
)

// followActive runs the duties of a standby controller. It keeps the controller's registration up to date (KIP-919) and fetches at its own log end
// offset, so that the active controller can describe the quorum as Apache Kafka does. The fetched records are discarded, because Raft replicates the
// log.
func (c *Controller) followActive(ctx context.Context) {
	var conn *link.Conn
	closeConn := func() {
		if conn != nil {
			conn.Close()
			conn = nil
		}
	}
	defer closeConn()
	ticker := time.NewTicker(followInterval)
	defer ticker.Stop()
	for reported := kafka.NoOffset; c.awaitFollowing(ctx, ticker.C, reported); {
		reported = c.log.Store().EndOffset() // set even if this attempt fails; the next tick retries
		to, ok := c.activeElsewhere()
		if conn != nil && (!ok || conn.To() != to) {
			closeConn()
		}
		if !ok {
			continue
		}
		attempt, cancel := c.whileActive(ctx, to)
		var err error
		if conn == nil {
			conn, err = c.connect(attempt, to)
		}
		if err == nil {
			err = c.followOnce(attempt, conn)
		}
		cancel()
		if err != nil {
			// The next tick retries. Health checks report anything that stays missing.
			c.logger.Debug("request to the active controller failed", "error", err)
			closeConn()
		}
	}
}

func (c *Controller) connect(ctx context.Context, to kafka.Endpoint) (*link.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, followTimeout)
	defer cancel()
	return link.Open(ctx, to, link.Options{Dial: c.cfg.Dial, ClientID: clientID, Peer: "controller", MaxResponse: maxFollowResponse})
}

// SendToActive sends one request to the active controller, which may be this one, on a new connection.
func (c *Controller) SendToActive(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	to, ok := c.activeElsewhere()
	if c.State().Active && len(c.cfg.Core.Endpoints) > 0 {
		to, ok = c.controllerEndpoint(c.cfg.Core.Self)
	}
	if !ok {
		return nil, errcode.NotController.Err()
	}
	conn, err := c.connect(ctx, to)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return conn.Do(ctx, req)
}

// awaitFollowing waits until the next report to the active controller is due. That is normally the next tick.
//
// On a combined node, a report is also due as soon as the log grows past the reported offset. Replies to metadata changes wait for the local broker
// too, and its applied offset counts only up to this controller's position. The local broker also waits for the active controller's first response.
//
// awaitFollowing returns false when ctx is done.
func (c *Controller) awaitFollowing(ctx context.Context, tick <-chan time.Time, reported kafka.Offset) bool {
	for {
		changed := c.WaitState()
		if c.unpublished.hasConsumer() && c.log.Store().EndOffset() > reported {
			return ctx.Err() == nil
		}
		due := tick
		if _, ok := c.activeElsewhere(); !ok {
			due = nil // no active controller to report to
		}
		select {
		case <-ctx.Done():
			return false
		case <-due:
			return true
		case <-changed:
			if c.unpublished.hasConsumer() && !c.hasActiveEnd() {
				return ctx.Err() == nil
			}
		}
	}
}

// waitActiveEnd returns a channel that is closed when the active controller first reports its log end offset. It returns nil if that has already
// happened.
func (c *Controller) waitActiveEnd() <-chan struct{} {
	if c.hasActiveEnd() {
		return nil
	}
	return c.activeEndKnown
}

func (c *Controller) hasActiveEnd() bool {
	select {
	case <-c.activeEndKnown:
		return true
	default:
		return false
	}
}

// isCaughtUp reports whether s includes everything that was committed when this process started.
func (c *Controller) isCaughtUp(s *core.State) bool {
	return s.Active || c.hasActiveEnd() && s.End >= c.activeEnd
}

// recordActiveEnd records the active controller's log end offset from its response to a Fetch that was sent at the given time.
func (c *Controller) recordActiveEnd(sent time.Time, resp *kmsg.FetchResponse) {
	end, ok := protocol.CommittedMetadataEnd(resp)
	if !ok {
		return
	}
	if c.contact(sent, end); !c.hasActiveEnd() {
		c.activeEnd = end
		close(c.activeEndKnown)
	}
}

// whileActive returns a context that is canceled once the controller at to is no longer active. A machine that has failed does not close its connections,
// and the next active controller must receive this node's reports in time.
func (c *Controller) whileActive(parent context.Context, to kafka.Endpoint) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(parent)
	end := clock.StartAfter(ctx, slowResponse, func(ctx context.Context) {
		for ctx.Err() == nil {
			changed := c.WaitState()
			if active, _ := c.activeElsewhere(); active != to {
				cancel()
			}
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
	})
	return ctx, func() {
		cancel()
		end()
	}
}

// activeElsewhere returns the endpoint of the active controller if that is another node.
func (c *Controller) activeElsewhere() (kafka.Endpoint, bool) {
	state := c.state.Load()
	if state.Leader == kafka.NoNode || state.Leader == c.cfg.Core.Self || len(c.cfg.Core.Endpoints) == 0 {
		return kafka.Endpoint{}, false
	}
	return c.controllerEndpoint(state.Leader)
}

func (c *Controller) followOnce(ctx context.Context, conn *link.Conn) error {
	ctx, cancel := context.WithTimeout(ctx, followTimeout)
	defer cancel()
	state := c.state.Load()
	if registration := c.cfg.Core.Registration(state.Image); registration != nil {
		resp, err := conn.Do(ctx, registration)
		if err != nil {
			return err
		}
		code := errcode.Code(resp.(*kmsg.ControllerRegistrationResponse).ErrorCode)
		if err := code.Err(); err != nil && code != errcode.NotController {
			return fmt.Errorf("register this controller: %w", err)
		}
	}
	if update := c.voterUpdate(state); update != nil {
		// Error codes in the response are ignored, because the next tick sends the update again.
		if _, err := conn.Do(ctx, update); err != nil {
			return err
		}
	}
	sent := time.Now()
	resp, err := conn.Do(ctx, c.positionRequest(state))
	if err != nil {
		return err
	}
	c.recordActiveEnd(sent, resp.(*kmsg.FetchResponse))
	return nil
}

// positionRequest returns a Fetch at this controller's log end offset.
func (c *Controller) positionRequest(state *core.State) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.Version = 17
	req.ClusterID = &c.cfg.ClusterID
	req.ReplicaState.ID, req.ReplicaState.Epoch = int32(c.cfg.Core.Self), -1
	req.MaxBytes = 1
	req.UnknownTags.Set(owntag.RegularFetch, nil) // a broker in this process does not fetch separately
	if c.relayed != nil {
		if problems, ok := c.relayed(); ok {
			protocol.SetRelayedProblems(req, problems)
		}
	}
	protocol.SetWallClock(req, time.Now().UnixMilli(), c.jumps.Ms())
	part := fetch.Add(req, fetch.MetadataLog)
	part.CurrentLeaderEpoch = int32(state.Epoch)
	part.FetchOffset = int64(c.log.Store().EndOffset())
	part.LastFetchedEpoch = int32(c.log.Store().LastEpoch())
	part.ReplicaDirectoryID = c.cfg.Core.DirectoryID
	return req
}
