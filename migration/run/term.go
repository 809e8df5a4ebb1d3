package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/migration/driver"
	"kvorum/migration/mirror"
	"kvorum/migration/zk"
	"kvorum/migration/zkbroker"
	"kvorum/migration/znode"
)

// zooKeeperTimeout limits the ZooKeeper part of one action. Reading or writing 100,000 partitions takes about ten seconds, and the client may
// reconnect several times within the limit. After the timeout, the session is closed and the driver retries with a new one.
const zooKeeperTimeout = 2 * time.Minute

// term holds the state of one leader epoch. Its goroutine owns all fields except the channels.
type term struct {
	runner   *Runner
	epoch    kafka.LeaderEpoch
	commands chan driver.Effect // at most one Action and one Publish are outstanding
	results  chan driver.Done
	cancel   context.CancelFunc
	done     chan struct{}

	client  *zk.Client       // nil if there is no session
	fence   *zk.Fence        // nil before the claim
	mirror  *mirror.Mirror   // uses client and fence
	read    *znode.Tree      // tree read by the copy after the claim, until the mirror takes it; otherwise nil
	sender  *zkbroker.Sender // uses the controller epoch of the claim
	written *image.Image     // image last written to ZooKeeper
	frozen  bool             // the open transaction belongs to a rollback

	inherits bool            // the brokers have not yet heard from any KRaft controller
	claimErr string          // error of the last claim, which the status keeps showing while ZooKeeper is read for the next attempt
	warned   map[string]bool // paths that warnOnce has logged
}

// startTerm starts a term, which waits for the previous term to end before it does any work.
func startTerm(ctx context.Context, r *Runner, epoch kafka.LeaderEpoch, last <-chan struct{}) *term {
	ctx, cancel := context.WithCancel(ctx)
	t := &term{runner: r, epoch: epoch, commands: make(chan driver.Effect, 2), results: make(chan driver.Done), cancel: cancel, done: make(chan struct{})}
	r.mu.Lock()
	r.current = t
	r.status = Status{Leads: true, Epoch: epoch, Written: kafka.NoOffset}
	r.mu.Unlock()
	go func() {
		defer close(t.done)
		<-last // already canceled, and waits at most a second for ZooKeeper
		t.run(ctx)
	}()
	return t
}

// run executes commands until ctx is done.
func (t *term) run(ctx context.Context) {
	defer t.end()
	for {
		select {
		case c := <-t.commands:
			switch c := c.(type) {
			case driver.Publish:
				t.sender.Publish(t.written)
			case driver.Action:
				done := t.act(ctx, c)
				select {
				case t.results <- done:
				case <-ctx.Done():
				}
			}
		case <-ctx.Done():
			return
		}
	}
}

// end closes the connections. The claim remains in ZooKeeper so that no broker becomes the controller before the next leader takes over.
func (t *term) end() {
	t.runner.updateStatus(t, func(s *Status) { s.Action = "" })
	if t.sender != nil {
		t.sender.Close()
	}
	t.closeSession()
}

func (t *term) closeSession() {
	if t.client != nil {
		t.client.Close()
		t.client, t.mirror, t.read = nil, nil, nil
	}
}

// act executes one action and returns its result.
func (t *term) act(ctx context.Context, a driver.Action) driver.Done {
	r := t.runner
	r.updateStatus(t, func(s *Status) { s.Action, s.Since = a.Kind.String(), r.config.Clock.Now() })
	done := driver.Done{Epoch: a.Epoch}
	err := t.do(ctx, a, &done)
	latest, _ := r.committed()
	done.Log = latest.log()
	done.Failed, done.ClaimLost = err != nil, errors.Is(err, zk.ErrDeposed)
	message := ""
	if err != nil {
		message = err.Error()
	}
	switch a.Kind {
	case driver.Claim:
		t.claimErr = message
	case driver.ReadState:
		message = cmp.Or(message, t.claimErr)
	}
	r.updateStatus(t, func(s *Status) { s.Action, s.Err = "", message })
	if err != nil && ctx.Err() == nil {
		r.config.Log.Warn("migration step failed", "step", a.Kind.String(), "epoch", t.epoch, "error", err)
	}
	return done
}

func (t *term) do(ctx context.Context, a driver.Action, done *driver.Done) error {
	switch a.Kind {
	case driver.ReadState:
		return t.withSession(ctx, func(ctx context.Context) error { return t.readState(ctx, done) })
	case driver.Claim:
		return t.withSession(ctx, t.claim)
	case driver.Abort:
		return t.abort(ctx)
	case driver.Copy:
		return t.copy(ctx)
	case driver.Release:
		return t.rollBack(ctx, a.Force)
	case driver.Mirror:
		err := t.withSession(ctx, func(ctx context.Context) error { return t.write(ctx, done) })
		if err == nil {
			t.handOver(ctx)
		}
		return err
	}
	panic(fmt.Sprintf("run: unknown action %d", a.Kind))
}

// withSession calls do with a ZooKeeper session, which it opens if necessary. It closes the session on timeout.
func (t *term) withSession(ctx context.Context, do func(context.Context) error) error {
	ctx, cancel := context.WithTimeoutCause(ctx, zooKeeperTimeout, fmt.Errorf("timed out after %v waiting for ZooKeeper", zooKeeperTimeout))
	defer cancel()
	if t.client == nil {
		var err error
		if t.client, err = zk.Open(ctx, t.runner.config.ZooKeeper); err != nil {
			return err
		}
	}
	err := do(ctx)
	if ctx.Err() != nil { // cancellation has closed the client
		t.closeSession()
	}
	return err
}
