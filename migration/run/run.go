package run

import (
	"context"
	"errors"
	"log/slog"
	"sync"

	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/migration/zk"
	"kvorum/security/link"
)

// Config configures a Runner.
type Config struct {
	Node kafka.NodeID
	// ClusterID is the cluster ID of the metadata log. The runner never claims a ZooKeeper with a different /cluster/id.
	ClusterID string
	ZooKeeper zk.Config
	// Secret is the brokers' password.encoder.secret, or "" if they have none.
	Secret string
	// Cipher is the brokers' password.encoder.cipher.algorithm, or "" if it is not set.
	Cipher string
	// Listener is inter.broker.listener.name, the listener on which brokers in ZooKeeper mode receive controller requests.
	Listener string
	// OnCommand delays claiming ZooKeeper until Start is called.
	OnCommand bool
	// Dial connects to brokers in ZooKeeper mode.
	Dial link.Dial
	// Log may be nil.
	Log *slog.Logger
	// Clock defaults to the system clock.
	Clock clock.Clock
}

func (c *Config) validate() error {
	if _, _, err := zk.ParseConnect(c.ZooKeeper.Connect); err != nil {
		return err
	}
	switch {
	case c.Listener == "":
		return errors.New("inter.broker.listener.name is not set: set it to the inter-broker listener of the brokers in ZooKeeper mode")
	case c.ClusterID == "":
		return errors.New("cannot run a migration: the cluster ID is unknown")
	}
	return nil
}

// Append commits one batch of records as the leader of epoch e, atomically, in order and unmodified. It returns the offset of the last record after
// the batch is committed; Committed has then been or will be called with it. An error returned while the epoch is still current is final, so no part
// of the batch commits later. ctx is canceled when leadership is lost.
type Append func(ctx context.Context, e kafka.LeaderEpoch, batch []record.Message) (kafka.Offset, error)

// Committed is the committed state of the metadata log.
type Committed struct {
	// Image is the published metadata. It includes all committed records except those in an open transaction.
	Image *image.Image
	// Offset is the last committed offset.
	Offset kafka.Offset
	// Open is true if a metadata transaction is open.
	Open bool
	// Unready lists the voters that have not registered as ready for migration.
	Unready []kafka.NodeID
}

// Runner runs one controller's part of a migration. It is safe for concurrent use. Elected, Deposed, Committed and Resume never block.
type Runner struct {
	config Config
	cancel context.CancelFunc
	done   chan struct{}
	wake   chan struct{} // signals that the inbox is not empty; capacity 1

	mu         sync.Mutex
	role       *role  // latest leadership change not yet processed by the loop
	log        Append // Append function of the latest leader epoch
	resume     bool
	start      bool // Start was called
	rollback   bool // RollBack was called
	rollbacks  int  // number of RollBack calls
	latest     Committed
	changed    chan struct{} // closed when latest is replaced
	progressed chan struct{} // closed after each iteration of the loop
	current    *term         // term that status describes
	status     Status
}

// role describes a gain or loss of leadership.
type role struct {
	leads bool
	epoch kafka.LeaderEpoch
}

// New starts a runner in the inactive state. It reads and writes nothing until Elected is called.
func New(c Config) (*Runner, error) {
	if err := c.validate(); err != nil {
		return nil, err
	}
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	if c.Clock == nil {
		c.Clock = clock.System
	}
	ctx, cancel := context.WithCancel(context.Background())
	r := &Runner{
		config: c, cancel: cancel, done: make(chan struct{}), wake: make(chan struct{}, 1), changed: make(chan struct{}), progressed: make(chan struct{}),
		latest: Committed{Offset: kafka.NoOffset},
		status: Status{Written: kafka.NoOffset},
	}
	go r.run(ctx)
	return r, nil
}

// Elected reports that this controller is the leader in epoch e and can append to the log with appendTo. The caller must already have passed all
// records of earlier epochs to Committed.
func (r *Runner) Elected(e kafka.LeaderEpoch, appendTo Append) {
	r.put(func() { r.role, r.log = &role{true, e}, appendTo })
}

// Deposed reports that this controller is no longer the leader. The action in progress is canceled.
func (r *Runner) Deposed() { r.put(func() { r.role = &role{} }) }

// Resume makes a stopped migration reevaluate its state, after the operator has fixed the problem in Status.Reason. It does nothing in any other
// state.
func (r *Runner) Resume() { r.put(func() { r.resume = true }) }

// Committed reports the latest committed state of the metadata log. It is called on every controller. A state older than the previous one is ignored.
func (r *Runner) Committed(s Committed) {
	r.put(func() {
		if s.Offset < r.latest.Offset {
			return
		}
		r.latest = s
		close(r.changed)
		r.changed = make(chan struct{})
	})
}

// append commits a batch as the leader of epoch e. The log rejects the batch if that epoch has ended.
func (r *Runner) append(ctx context.Context, e kafka.LeaderEpoch, batch []record.Message) (kafka.Offset, error) {
	r.mu.Lock()
	appendTo := r.log
	r.mu.Unlock()
	return appendTo(ctx, e, batch)
}

// ZooKeeper returns the configured zookeeper.connect.
func (r *Runner) ZooKeeper() string { return r.config.ZooKeeper.Connect }

// ClusterID returns Config.ClusterID.
func (r *Runner) ClusterID() string { return r.config.ClusterID }

// put updates the inbox and wakes the loop.
func (r *Runner) put(change func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change()
	select {
	case r.wake <- struct{}{}:
	default: // a wakeup is already pending
	}
}

// committed returns the latest committed state and a channel that is closed when that state is replaced.
func (r *Runner) committed() (Committed, <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.latest, r.changed
}

// Close cancels the action in progress and waits for all goroutines to exit.
func (r *Runner) Close() {
	r.cancel()
	<-r.done
}
