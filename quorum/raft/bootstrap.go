package raft

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"kvorum/internal/clock"
	"kvorum/internal/kafka"
)

// agreement is one controller's state while the initial membership is being settled. It contains the decision logic and performs no I/O. bootstrapper
// drives it.
//
// A controller settles a membership when all configured controllers have reported the same instance for every controller, or when any of them has
// already settled. Two different memberships can never be settled, even if a directory is reformatted during bootstrap:
//   - Settling a membership requires confirmation from every controller.
//   - A controller never goes back from a newer instance of a peer to an older one. It sends each peer one request at a time, and the older instance
//     no longer exists once the newer one responds.
//
// docs/internals/design/0001-raft-identity.md has the full argument.
type agreement struct {
	self      Replica
	peers     []Peer // all controllers, including this one
	origin    origin
	responses map[kafka.NodeID]exchange // the latest response from each peer
	why       map[kafka.NodeID]string   // why a peer's response is missing or unusable
}

func newAgreement(self Replica, peers []Peer, o origin) *agreement {
	return &agreement{self: self, peers: peers, origin: o, responses: map[kafka.NodeID]exchange{}, why: map[kafka.NodeID]string{}}
}

// vector returns this replica and the last known replica of each peer.
func (a *agreement) vector() []Replica {
	out := []Replica{a.self}
	for _, e := range a.responses {
		out = append(out, e.self)
	}
	sortReplicas(out)
	return out
}

// localView returns the exchange that this controller sends to its peers.
func (a *agreement) localView() exchange {
	return exchange{self: a.self, members: a.vector(), origin: a.origin}
}

// recordResponse records the response of the configured peer p, or the error that prevented one.
func (a *agreement) recordResponse(p Peer, e exchange, err error) {
	switch {
	case err != nil:
		a.why[p.NodeID] = err.Error()
	case e.self.NodeID != p.NodeID || e.self.DirectoryID != p.DirectoryID && !e.settled:
		// A peer that has settled may have been replaced since this directory's controller list was written. Its membership takes precedence over that
		// list.
		a.why[p.NodeID] = fmt.Sprintf("it identifies as %v, but directory %s is configured", e.self, p.DirectoryID)
	default:
		delete(a.why, p.NodeID)
		a.responses[p.NodeID] = e
	}
}

// settled is the result of an agreement.
type settled struct {
	members []Replica
	origin  origin
}

// settle returns the settled membership, or nil if more responses are needed. An error is permanent: this directory cannot be part of the quorum.
func (a *agreement) settle() (*settled, error) {
	for _, p := range a.peers {
		if e, ok := a.responses[p.NodeID]; ok && e.settled {
			if err := a.included(e); err != nil {
				return nil, err
			}
			if e.origin != a.origin {
				return nil, fmt.Errorf("raft: node %d reports that the quorum started with %v, but this directory has %v; import the same directories on every controller",
					e.self.NodeID, e.origin, a.origin)
			}
			return &settled{members: e.members, origin: e.origin}, nil
		}
	}
	vector := a.vector()
	if len(vector) != len(a.peers) {
		return nil, nil
	}
	for _, p := range a.peers {
		if e, ok := a.responses[p.NodeID]; ok && (!slices.Equal(e.members, vector) || e.origin != a.origin) {
			return nil, nil
		}
	}
	return &settled{members: vector, origin: a.origin}, nil
}

// included checks that this exact instance is a member of a settled quorum.
func (a *agreement) included(e exchange) error {
	for _, r := range e.members {
		if r == a.self {
			return nil
		}
		if r.NodeID == a.self.NodeID || r.DirectoryID == a.self.DirectoryID {
			return fmt.Errorf("raft: node %d is known to the quorum (according to node %d) as %v, but this directory is %v: its disk was lost or reformatted, and a "+
				"replica that has lost its votes must not rejoin with its old identity; run `kvorum storage replace-controller`",
				a.self.NodeID, e.self.NodeID, r, a.self)
		}
	}
	return fmt.Errorf("raft: the quorum of node %d does not include node %d: its members are %v", e.self.NodeID, a.self.NodeID, e.members)
}

// missing returns the controllers that block the agreement, with the reason for each.
func (a *agreement) missing() []Missing {
	var out []Missing
	vector := a.vector()
	for _, p := range a.peers {
		if p.NodeID == a.self.NodeID {
			continue
		}
		e, ok := a.responses[p.NodeID]
		switch why := a.why[p.NodeID]; {
		case why != "":
			out = append(out, Missing{p.NodeID, why})
		case !ok:
			out = append(out, Missing{p.NodeID, "no response yet"})
		case e.origin != a.origin:
			out = append(out, Missing{p.NodeID, fmt.Sprintf("it has %v, but this controller has %v; import the same directories on every controller",
				e.origin, a.origin)})
		case len(vector) == len(a.peers) && !slices.Equal(e.members, vector):
			out = append(out, Missing{p.NodeID, fmt.Sprintf("its view of the quorum is incomplete or different (%d of %d controllers)", len(e.members), len(a.peers))})
		}
	}
	return out
}

// Missing is a controller that quorum bootstrap is waiting for.
type Missing struct {
	NodeID kafka.NodeID
	Why    string
}

// bootstrapper runs an agreement over the network until it is settled.
type bootstrapper struct {
	net    *network
	logger *slog.Logger
	// every is the interval between requests to one peer. report is the interval between progress log messages.
	every, report time.Duration

	mu sync.Mutex // guards a; requests and responses arrive concurrently
	a  *agreement
}

const (
	exchangeInterval = 50 * time.Millisecond
	reportEvery      = 5 * time.Second
)

// localView returns the response to a peer's request.
func (b *bootstrapper) localView() exchange {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.a.localView()
}

// missing is like agreement.missing, but safe for concurrent use.
func (b *bootstrapper) missing() []Missing {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.a.missing()
}

// refused records why the request to a controller failed.
func (b *bootstrapper) refused(node kafka.NodeID, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.a.why[node] = err.Error()
}

// run polls the peers until the membership is settled or ctx is done.
func (b *bootstrapper) run(ctx context.Context) (*settled, error) {
	ctx, cancel := context.WithCancel(ctx)
	var wait sync.WaitGroup
	defer wait.Wait()
	defer cancel()
	changed := make(chan struct{}, 1)
	for _, p := range b.a.peers {
		if p.NodeID != b.a.self.NodeID {
			wait.Go(func() { b.pollPeer(ctx, p, changed) })
		}
	}
	report := time.NewTicker(b.report)
	defer report.Stop()
	for {
		b.mu.Lock()
		s, err := b.a.settle()
		b.mu.Unlock()
		if s != nil || err != nil {
			return s, err
		}
		select {
		case <-ctx.Done():
			return nil, fmt.Errorf("raft: stopped while waiting for the quorum to form: %w", ctx.Err())
		case <-changed:
		case <-report.C:
			b.logger.Info("raft: waiting for the other controllers to form the quorum", "missing", describeMissing(b.missing()))
		}
	}
}

// pollPeer polls one peer with one request at a time. The safety of agreement requires that responses are never reordered.
func (b *bootstrapper) pollPeer(ctx context.Context, p Peer, changed chan<- struct{}) {
	for ctx.Err() == nil {
		requestCtx, cancel := context.WithTimeout(ctx, dialTimeout+helloTimeout)
		e, err := b.net.sendExchange(requestCtx, p.NodeID, b.localView())
		cancel()
		b.mu.Lock()
		b.a.recordResponse(p, e, err)
		b.mu.Unlock()
		select {
		case changed <- struct{}{}:
		default:
		}
		clock.Sleep(ctx, b.every)
	}
}

func describeMissing(missing []Missing) string {
	var parts []string
	for _, m := range missing {
		parts = append(parts, fmt.Sprintf("node %d: %s", m.NodeID, m.Why))
	}
	return strings.Join(parts, "; ")
}
