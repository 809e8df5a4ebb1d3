package zk

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"

	client "github.com/go-zookeeper/zk"

	"kvorum/migration/znode"
)

const (
	// maxOps and maxBytes limit one transaction. ZooKeeper accepts requests of up to 1 MiB (jute.maxbuffer), including paths and headers.
	maxOps   = 500
	maxBytes = 512 << 10
	// DefaultMaxNodeBytes is the approximate maximum size of a znode with the default jute.maxbuffer. It is 1 MiB less the overhead of a transaction.
	DefaultMaxNodeBytes = 1<<20 - 4<<10
)

// TooLargeError reports that ZooKeeper did not accept a znode because of its size. Servers close the connection in that case without returning an
// error. An unrelated connection loss looks the same, so only a second failure confirms the cause.
type TooLargeError struct {
	Path  string
	Bytes int
	Err   error
}

func (e *TooLargeError) Error() string {
	return fmt.Sprintf("ZooKeeper rejected %s with %d bytes: raise jute.maxbuffer (default 1 MiB) on the ZooKeeper servers and the brokers: %v",
		e.Path, e.Bytes, e.Err)
}

// Unwrap returns the underlying error.
func (e *TooLargeError) Unwrap() error { return e.Err }

// tooLarge returns a TooLargeError if the size of a znode can explain why a request got no response, and nil otherwise.
func tooLarge(writes []znode.Write, err error) error {
	if !outcomeUnknown(err) && !errors.Is(err, client.ErrShortBuffer) {
		return nil
	}
	for _, w := range writes {
		if len(w.Data) > DefaultMaxNodeBytes {
			return &TooLargeError{w.Path, len(w.Data), err}
		}
	}
	return nil
}

// ErrDeposed is returned, wrapped, if a write was rejected because another controller has claimed ZooKeeper or updated /migration since this
// controller's claim. This controller must stop.
var ErrDeposed = errors.New("another controller has claimed ZooKeeper")

// ErrUnknown is returned, wrapped, if the connection was lost during a transaction. The transaction was applied either entirely or not at all, and
// only a read can determine which.
var ErrUnknown = errors.New("connection lost, so the outcome of the transaction is unknown")

// ErrClosed is returned, wrapped, by a client after Close.
var ErrClosed = errors.New("the ZooKeeper client is closed")

// ConflictError reports that a znode was modified concurrently. No part of the transaction was applied.
type ConflictError struct {
	Write znode.Write
	Err   error
}

func (e *ConflictError) Error() string {
	return fmt.Sprintf("%v %s in ZooKeeper at version %d: the znode was modified concurrently: %v", e.Write.Op, e.Write.Path, e.Write.Version, e.Err)
}

// Unwrap returns ZooKeeper's error.
func (e *ConflictError) Unwrap() error { return e.Err }

// Fence authorizes writes. It holds the versions of the two znodes that change when another controller takes over, and every transaction checks both.
// A Fence is returned by Claim and is not safe for concurrent use.
type Fence struct {
	// ControllerEpoch is the content of /controller_epoch. Every request to a broker in ZooKeeper mode carries this epoch.
	ControllerEpoch znode.Versioned[int32]
	// Migration is the content of /migration.
	Migration znode.Versioned[znode.Migration]
}

// Apply executes writes in order, in fenced transactions of bounded size. If m is not nil, the last transaction also sets /migration to m, which
// records that ZooKeeper has all metadata up to m.Offset. If there are no writes, that update gets its own transaction. An acknowledged transaction
// is durable on a majority of the ZooKeeper servers.
//
// After an error, some of the earlier transactions may have been applied. The fence remains valid unless the error is ErrDeposed or ErrUnknown.
func (z *Client) Apply(ctx context.Context, f *Fence, writes []znode.Write, m *znode.Migration) error {
	defer z.closeWhenDone(ctx)()
	for len(writes) > 0 {
		batch := writes[:batchLength(writes)]
		writes = writes[len(batch):]
		last := m
		if len(writes) > 0 {
			last = nil
		}
		if err := z.transact(ctx, f, batch, last); err != nil {
			return err
		}
		if last != nil {
			return nil
		}
	}
	if m == nil {
		return nil
	}
	return z.transact(ctx, f, nil, m)
}

// batchLength returns the number of writes that fit in one transaction, which is at least one. A change notification stays in the same transaction as
// its write.
func batchLength(writes []znode.Write) int {
	bytes := 0
	for i, w := range writes {
		bytes += len(w.Path) + len(w.Data) + 64 // headers, ACL and counts
		if w.Op != znode.CreateSequential && (i >= maxOps || i > 0 && bytes > maxBytes) {
			return i
		}
	}
	return len(writes)
}

// transact executes one transaction that consists of the fence checks followed by the writes.
func (z *Client) transact(ctx context.Context, f *Fence, writes []znode.Write, m *znode.Migration) error {
	ops := []any{&client.CheckVersionRequest{Path: z.path(znode.ControllerEpochPath), Version: f.ControllerEpoch.Version}}
	if m == nil {
		ops = append(ops, &client.CheckVersionRequest{Path: z.path(znode.MigrationPath), Version: f.Migration.Version})
	} else {
		ops = append(ops, &client.SetDataRequest{Path: z.path(znode.MigrationPath), Data: m.Encode(), Version: f.Migration.Version})
	}
	fence := len(ops)
	for _, w := range writes {
		ops = append(ops, z.op(w))
	}
	results, err := z.conn.Multi(ops...)
	if err != nil {
		return z.transactionError(ctx, results, writes, fence, err)
	}
	if m != nil {
		f.Migration = znode.Versioned[znode.Migration]{Value: *m, Version: results[1].Stat.Version}
	}
	return nil
}

// op converts a write to the library's request type.
func (z *Client) op(w znode.Write) any {
	switch w.Op {
	case znode.Create:
		return z.createRequest(w.Path, w.Data)
	case znode.CreateSequential:
		request := z.createRequest(w.Path, w.Data)
		request.Flags = client.FlagSequence
		return request
	case znode.Set:
		return &client.SetDataRequest{Path: z.path(w.Path), Data: w.Data, Version: w.Version}
	case znode.Delete:
		return &client.DeleteRequest{Path: z.path(w.Path), Version: w.Version}
	}
	panic(fmt.Sprintf("zk: unknown write operation %d", w.Op))
}

// transactionError returns the error for a failed transaction. ZooKeeper returns a result for each operation, and the first result with a specific
// error identifies the operation that failed.
func (z *Client) transactionError(ctx context.Context, results []client.MultiResponse, writes []znode.Write, fence int, err error) error {
	for i, r := range results {
		if errors.Is(r.Error, client.ErrNoAuth) && i >= fence {
			return z.explain(ctx, "write", writes[i-fence].Path, err)
		}
		if !errors.Is(r.Error, client.ErrBadVersion) && !errors.Is(r.Error, client.ErrNoNode) &&
			!errors.Is(r.Error, client.ErrNodeExists) && !errors.Is(r.Error, client.ErrNotEmpty) {
			continue
		}
		if i < fence {
			return fmt.Errorf("write to ZooKeeper: %w (%w)", ErrDeposed, r.Error)
		}
		return &ConflictError{writes[i-fence], r.Error}
	}
	if large := tooLarge(writes, err); large != nil && !z.closed.Load() && ctx.Err() == nil {
		return large
	}
	if outcomeUnknown(err) && !z.closed.Load() {
		return fmt.Errorf("write to ZooKeeper: %w: %w", ErrUnknown, err)
	}
	return z.explain(ctx, "write", "/", err)
}

// outcomeUnknown reports whether a failed request may still have been applied. The library returns socket write errors unwrapped.
func outcomeUnknown(err error) bool {
	var socket *net.OpError
	if errors.As(err, &socket) || errors.Is(err, io.EOF) {
		return true
	}
	return errors.Is(err, client.ErrConnectionClosed) || errors.Is(err, client.ErrSessionExpired) ||
		errors.Is(err, client.ErrSessionMoved) || errors.Is(err, client.ErrNoServer) || errors.Is(err, client.ErrClosing)
}

// Lost reports whether err means that the connection or session was lost, as opposed to ZooKeeper rejecting the request. The client reconnects
// automatically. The caller must read ZooKeeper to learn what was written (see Refence).
func Lost(err error) bool { return outcomeUnknown(err) && !errors.Is(err, ErrClosed) }

// Refence rereads the two znodes of the fence after an error that leaves the outcome of a transaction unknown. If this controller's transaction
// updated /migration, Refence updates the fence. It returns ErrDeposed if another controller has claimed or written to ZooKeeper, or if /migration
// does not exist. It modifies nothing but f.
func (z *Client) Refence(ctx context.Context, f *Fence) error {
	defer z.closeWhenDone(ctx)()
	epoch, ok, err := z.Get(ctx, znode.ControllerEpochPath)
	switch {
	case err != nil:
		return err
	case !ok || epoch.Version != f.ControllerEpoch.Version:
		return fmt.Errorf("%w: /controller_epoch is %s", ErrDeposed, epoch.Data)
	}
	n, ok, err := z.Get(ctx, znode.MigrationPath)
	switch {
	case err != nil:
		return err
	case !ok:
		return fmt.Errorf("%w, or a rollback has started: /migration does not exist", ErrDeposed)
	}
	m, err := znode.DecodeMigration(n.Data)
	if err != nil {
		return fmt.Errorf("%s: %w", znode.MigrationPath, err)
	}
	if mine := f.Migration.Value; m.ControllerID != mine.ControllerID || m.ControllerEpoch != mine.ControllerEpoch {
		return fmt.Errorf("%w: /migration names controller %d at epoch %d", ErrDeposed, m.ControllerID, m.ControllerEpoch)
	}
	f.Migration = znode.Versioned[znode.Migration]{Value: m, Version: n.Version}
	return nil
}
