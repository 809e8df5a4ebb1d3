package membership

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"kvorum/internal/clock"
	"kvorum/internal/kafka"
)

// agreement is one controller's state while the initial membership is being settled. It contains the decision logic and performs no I/O. Bootstrapper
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
	origin    Origin
	responses map[kafka.NodeID]Exchange // the latest response from each peer
	why       map[kafka.NodeID]string   // why a peer's response is missing or unusable
	// witness is a controller that has sent a Raft message for another instance of this controller, or kafka.NoNode. Only a settled controller sends
	// Raft messages. The witness may have joined the quorum later, and may therefore be missing from peers.
	witness kafka.NodeID
}

// ErrQuorumExists means that the cluster has a quorum of which this replica is not a member, and that this replica has no log of its own.
var ErrQuorumExists = errors.New("the cluster already has a quorum, and this controller's directory is empty")

func newAgreement(self Replica, peers []Peer, o Origin) *agreement {
	return &agreement{self: self, peers: peers, origin: o, responses: map[kafka.NodeID]Exchange{}, why: map[kafka.NodeID]string{}, witness: kafka.NoNode}
}

// vector returns this replica and the last known replica of each peer.
func (a *agreement) vector() []Replica {
	out := []Replica{a.self}
	for _, e := range a.responses {
		out = append(out, e.Self)
	}
	Sort(out)
	return out
}

// localView returns the exchange that this controller sends to its peers.
func (a *agreement) localView() Exchange {
	return Exchange{Self: a.self, Members: a.vector(), Origin: a.origin}
}

// recordResponse records the response of the configured peer p, or the error that prevented one.
func (a *agreement) recordResponse(p Peer, e Exchange, err error) {
	switch {
	case err != nil:
		a.why[p.NodeID] = err.Error()
	case e.Self.NodeID != p.NodeID || e.Self.DirectoryID != p.DirectoryID && !e.Settled:
		// A peer that has settled may have been replaced since this directory's controller list was written. Its membership takes precedence over that
		// list.
		a.why[p.NodeID] = fmt.Sprintf("it identifies as %v, but directory %s is configured", e.Self, p.DirectoryID)
	default:
		delete(a.why, p.NodeID)
		a.responses[p.NodeID] = e
	}
}

// settled is the result of an agreement.
type settled struct {
	members []Replica
	origin  Origin
}

// settle returns the settled membership, or nil if more responses are needed. An error is permanent: this directory cannot be part of the quorum.
func (a *agreement) settle() (*settled, error) {
	for _, p := range a.peers {
		if e, ok := a.responses[p.NodeID]; ok && e.Settled {
			if err := a.included(e); err != nil {
				return nil, err
			}
			if e.Origin != a.origin {
				return nil, fmt.Errorf("raft: node %d reports that the quorum started with %v, but this directory has %v; import the same directories on every controller",
					e.Self.NodeID, e.Origin, a.origin)
			}
			return &settled{members: e.Members, origin: e.Origin}, nil
		}
	}
	if a.witness != kafka.NoNode && a.origin == (Origin{}) { // An imported log is meant to succeed the earlier quorum.
		return nil, fmt.Errorf("%w: node %d knows another replica of node %d", ErrQuorumExists, a.witness, a.self.NodeID)
	}
	vector := a.vector()
	if len(vector) != len(a.peers) {
		return nil, nil
	}
	for _, p := range a.peers {
		if e, ok := a.responses[p.NodeID]; ok && (!slices.Equal(e.Members, vector) || e.Origin != a.origin) {
			return nil, nil
		}
	}
	return &settled{members: vector, origin: a.origin}, nil
}

// included checks that this exact instance is a member of a settled quorum.
func (a *agreement) included(e Exchange) error {
	if slices.Contains(e.Members, a.self) {
		return nil
	}
	if a.origin == (Origin{}) {
		return fmt.Errorf("%w: node %d reports the voters %v", ErrQuorumExists, e.Self.NodeID, e.Members)
	}
	for _, r := range e.Members {
		if r.NodeID == a.self.NodeID || r.DirectoryID == a.self.DirectoryID {
			return fmt.Errorf("raft: node %d is known to the quorum (according to node %d) as %v, but this directory is %v: its disk was lost or reformatted, and a "+
				"replica that has lost its votes must not rejoin with its old identity; empty the directory and run `kvorum storage replace-controller`",
				a.self.NodeID, e.Self.NodeID, r, a.self)
		}
	}
	return fmt.Errorf("raft: the quorum of node %d does not include node %d: its members are %v", e.Self.NodeID, a.self.NodeID, e.Members)
}

// missing returns the controllers that block the agreement, with the reason for each.
func (a *agreement) missing() []missingPeer {
	var out []missingPeer
	vector := a.vector()
	for _, p := range a.peers {
		if p.NodeID == a.self.NodeID {
			continue
		}
		e, ok := a.responses[p.NodeID]
		switch why := a.why[p.NodeID]; {
		case why != "":
			out = append(out, missingPeer{p.NodeID, why})
		case !ok:
			out = append(out, missingPeer{p.NodeID, "no response yet"})
		case e.Origin != a.origin:
			out = append(out, missingPeer{p.NodeID, fmt.Sprintf("it has %v, but this controller has %v; import the same directories on every controller",
				e.Origin, a.origin)})
		case len(vector) == len(a.peers) && !slices.Equal(e.Members, vector):
			out = append(out, missingPeer{p.NodeID, fmt.Sprintf("its view of the quorum is incomplete or different (%d of %d controllers)",
				len(e.Members), len(a.peers))})
		}
	}
	return out
}

// missingPeer is a controller that quorum bootstrap is waiting for.
type missingPeer struct {
	NodeID kafka.NodeID
	Why    string
}

// Bootstrapper runs an agreement over the network until it is settled.
type Bootstrapper struct {
	cluster string
	send    SendFunc
	logger  *slog.Logger

	mu sync.Mutex // guards a; requests and responses arrive concurrently
	a  *agreement
}

// SendFunc sends an exchange to a node and returns the response. It must time out by itself.
type SendFunc func(context.Context, kafka.NodeID, Exchange) (Exchange, error)

// NewBootstrapper returns the Bootstrapper of the replica self. peers lists all initial controllers, including self.
func NewBootstrapper(cluster string, self Replica, peers []Peer, o Origin, send SendFunc, logger *slog.Logger) *Bootstrapper {
	return &Bootstrapper{cluster: cluster, send: send, logger: logger, a: newAgreement(self, peers, o)}
}

const (
	// exchangeInterval is the interval between requests to one peer.
	exchangeInterval = 50 * time.Millisecond
	// reportEvery is the interval between progress log messages.
	reportEvery = 5 * time.Second
)

// LocalView returns the response to a peer's request.
func (b *Bootstrapper) LocalView() Exchange {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.a.localView()
}

// Missing describes the controllers that block the agreement, with the reason for each.
func (b *Bootstrapper) Missing() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	var parts []string
	for _, m := range b.a.missing() {
		parts = append(parts, fmt.Sprintf("node %d: %s", m.NodeID, m.Why))
	}
	return strings.Join(parts, "; ")
}

// RecordFailure records why the request to a controller failed.
func (b *Bootstrapper) RecordFailure(node kafka.NodeID, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.a.why[node] = err.Error()
}

// RecordWitness records that a controller has sent a Raft message for another instance of this controller.
func (b *Bootstrapper) RecordWitness(node kafka.NodeID) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.a.witness = node
}

// Witness returns the node of the last RecordWitness, or kafka.NoNode.
func (b *Bootstrapper) Witness() kafka.NodeID {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.a.witness
}

// Run polls the peers until the membership is settled or ctx is done. The caller must persist the result before it uses it.
func (b *Bootstrapper) Run(ctx context.Context) (*File, error) {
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
	report := time.NewTicker(reportEvery)
	defer report.Stop()
	for {
		b.mu.Lock()
		s, err := b.a.settle()
		b.mu.Unlock()
		if err != nil {
			return nil, err
		}
		if s != nil {
			return firstMembership(b.cluster, b.a.self, *s), nil
		}
		select {
		case <-ctx.Done():
			return nil, fmt.Errorf("raft: stopped while waiting for the quorum to form: %w", ctx.Err())
		case <-changed:
		case <-report.C:
			b.logger.Info("raft: waiting for the other controllers to form the quorum", "missing", b.Missing(),
				"remedy", "start the missing controllers; if the cluster has run before, keep their disks, because they may have the only copy of the metadata")
		}
	}
}

// pollPeer polls one peer with one request at a time. The safety of agreement requires that responses are never reordered.
func (b *Bootstrapper) pollPeer(ctx context.Context, p Peer, changed chan<- struct{}) {
	for ctx.Err() == nil {
		e, err := b.send(ctx, p.NodeID, b.LocalView())
		b.mu.Lock()
		b.a.recordResponse(p, e, err)
		b.mu.Unlock()
		select {
		case changed <- struct{}{}:
		default:
		}
		clock.Sleep(ctx, exchangeInterval)
	}
}
