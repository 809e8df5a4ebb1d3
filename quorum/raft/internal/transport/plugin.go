package transport

import (
	"context"

	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/raftio"

	"kvorum/quorum/raft/internal/membership"
)

// plugin is dragonboat's view of a Transport. It is a separate type because the Transport outlives dragonboat, which closes its transport when it stops.
type plugin struct{ t *Transport }

// Factory returns the value for dragonboat's ExpertConfig.TransportFactory.
func (t *Transport) Factory() config.TransportFactory { return plugin{t} }

// Create is called once, by NewNodeHost.
func (p plugin) Create(_ config.NodeHostConfig, messages raftio.MessageHandler, chunks raftio.ChunkHandler) raftio.ITransport {
	p.t.messages, p.t.chunks = messages, chunks
	return p
}

// Validate reports whether address is a valid replica address.
func (p plugin) Validate(address string) bool {
	_, err := membership.ParseAddress(address)
	return err == nil
}

// Name returns the transport's name for dragonboat's log.
func (p plugin) Name() string { return "kvorum" }

// Start does nothing. The Transport is already listening, and the host enables Raft traffic by calling Open.
func (p plugin) Start() error { return nil }

// Close stops deliveries to dragonboat.
func (p plugin) Close() error {
	p.t.open.Store(false)
	p.t.delivering.Lock()
	p.t.detached = true
	p.t.delivering.Unlock()
	return nil
}

// GetConnection returns the route for Raft messages to a replica. Dragonboat closes it after a minute of inactivity.
func (p plugin) GetConnection(ctx context.Context, address string) (raftio.IConnection, error) {
	to, err := membership.ParseAddress(address)
	if err != nil {
		return nil, err
	}
	return &route{t: p.t, ctx: ctx, to: to}, nil
}

// GetSnapshotConnection connects to a replica to send snapshot chunks.
func (p plugin) GetSnapshotConnection(ctx context.Context, address string) (raftio.ISnapshotConnection, error) {
	to, err := membership.ParseAddress(address)
	if err != nil {
		return nil, err
	}
	conn, err := p.t.dialRaft(ctx, to, purposeChunks)
	if err != nil {
		return nil, err
	}
	return &connection{conn: conn, stall: p.t.cfg.StallTimeout}, nil
}
