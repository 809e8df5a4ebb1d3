package zk

import (
	"context"
	"errors"
	"fmt"

	client "github.com/go-zookeeper/zk"

	"kvorum/internal/kafka"
	"kvorum/migration/znode"
)

// Claim is a KRaft controller's request to become the controller of the brokers in ZooKeeper mode.
type Claim struct {
	ID    kafka.NodeID
	Epoch kafka.LeaderEpoch // the controller's KRaft leader epoch
	NowMs int64
	// Floor is the highest controller epoch in any partition state.
	Floor kafka.LeaderEpoch
	// Force also takes /controller from a controller with an equal or higher epoch. It is set if the operator has decided that the other controller must
	// not continue.
	Force bool
}

// epoch returns the new /controller_epoch. Apache Kafka increments the old value, which may leave it below the KRaft epochs that dual write stores in
// partition states. After a rollback, no broker could then elect leaders for those partitions. The result is therefore never lower than the
// claimant's epoch or any stored epoch.
func (c Claim) epoch(old kafka.LeaderEpoch) kafka.LeaderEpoch {
	return max(old+1, c.Epoch, c.Floor)
}

// Claim takes over /controller. It returns ErrDeposed if a controller with an equal or higher KRaft epoch holds it. One transaction updates
// /controller_epoch and writes /controller as a persistent znode, so that no broker becomes the controller during a failover. Claim then writes the
// claimant to /migration, creating the znode if necessary.
//
// Claim can be retried after ErrUnknown, because it detects a claim that already succeeded.
func (z *Client) Claim(ctx context.Context, c Claim) (*Fence, error) {
	defer z.closeWhenDone(ctx)()
	f, err := z.claimController(ctx, c)
	if err != nil {
		return nil, fmt.Errorf("claim ZooKeeper for controller %d at epoch %d: %w", c.ID, c.Epoch, err)
	}
	if err := z.claimMigration(ctx, f, c); err != nil {
		return nil, fmt.Errorf("claim /migration in ZooKeeper for controller %d at epoch %d: %w", c.ID, c.Epoch, err)
	}
	return f, nil
}

// claimController takes over /controller and raises /controller_epoch.
func (z *Client) claimController(ctx context.Context, c Claim) (*Fence, error) {
	old, ok, err := z.Get(ctx, znode.ControllerEpochPath)
	if err != nil {
		return nil, err
	}
	if !ok {
		return nil, errors.New("/controller_epoch not found: no broker has ever been the controller")
	}
	epoch, err := znode.DecodeControllerEpoch(old.Data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", znode.ControllerEpochPath, err)
	}
	ops := []any{&client.SetDataRequest{Path: z.path(znode.ControllerEpochPath), Data: znode.EncodeControllerEpoch(c.epoch(epoch)), Version: old.Version}}
	present, ok, err := z.Get(ctx, znode.ControllerPath)
	if err != nil {
		return nil, err
	}
	if ok {
		holder, err := znode.DecodeController(present.Data)
		switch {
		case err != nil:
			return nil, fmt.Errorf("%s: %w", znode.ControllerPath, err)
		case holder.ID == c.ID && holder.KRaftEpoch == c.Epoch: // an earlier attempt succeeded, but its response was lost
			return &Fence{ControllerEpoch: znode.Versioned[int32]{Value: int32(epoch), Version: old.Version}}, nil
		case holder.KRaftEpoch >= c.Epoch && !c.Force:
			return nil, fmt.Errorf("%w: controller %d at epoch %d", ErrDeposed, holder.ID, holder.KRaftEpoch)
		}
		ops = append(ops, &client.DeleteRequest{Path: z.path(znode.ControllerPath), Version: present.Version})
	}
	me := znode.Controller{ID: c.ID, TimestampMs: c.NowMs, KRaftEpoch: c.Epoch}
	ops = append(ops, z.createRequest(znode.ControllerPath, me.Encode()))
	results, err := z.conn.Multi(ops...)
	switch {
	case errors.Is(err, client.ErrBadVersion), errors.Is(err, client.ErrNodeExists), errors.Is(err, client.ErrNoNode):
		return nil, fmt.Errorf("lost a race with another controller; the next attempt will identify it: %w", err)
	case err != nil:
		return nil, z.transactionError(ctx, nil, nil, 0, err)
	}
	return &Fence{ControllerEpoch: znode.Versioned[int32]{Value: int32(c.epoch(epoch)), Version: results[0].Stat.Version}}, nil
}

// claimMigration writes the claimant to /migration, creating the znode if necessary. It preserves the stored offset and epoch.
func (z *Client) claimMigration(ctx context.Context, f *Fence, c Claim) error {
	n, ok, err := z.Get(ctx, znode.MigrationPath)
	if err != nil {
		return err
	}
	m := znode.NoMigration
	if ok {
		if m, err = znode.DecodeMigration(n.Data); err != nil {
			return fmt.Errorf("%s: %w", znode.MigrationPath, err)
		}
	}
	m.ControllerID, m.ControllerEpoch = c.ID, c.Epoch
	ops := []any{&client.CheckVersionRequest{Path: z.path(znode.ControllerEpochPath), Version: f.ControllerEpoch.Version}}
	if ok {
		ops = append(ops, &client.SetDataRequest{Path: z.path(znode.MigrationPath), Data: m.Encode(), Version: n.Version})
	} else {
		ops = append(ops, z.createRequest(znode.MigrationPath, m.Encode()))
	}
	results, err := z.conn.Multi(ops...)
	if err != nil {
		return z.transactionError(ctx, results, nil, 2, err)
	}
	f.Migration = znode.Versioned[znode.Migration]{Value: m}
	if ok {
		f.Migration.Version = results[1].Stat.Version
	}
	return nil
}

// Release returns control of ZooKeeper to the brokers. It deletes /controller and /migration in one transaction, so that a broker can become the
// controller immediately. It keeps /controller_epoch but raises it to at least floor, the highest epoch in any partition state. Release detects an
// earlier attempt that succeeded without a response. The change is durable when Release returns.
func (z *Client) Release(ctx context.Context, f *Fence, floor kafka.LeaderEpoch) error {
	defer z.closeWhenDone(ctx)()
	if released, err := z.Released(ctx); released || err != nil {
		return err
	}
	ops := []any{
		&client.SetDataRequest{Path: z.path(znode.ControllerEpochPath),
			Data: znode.EncodeControllerEpoch(max(floor, kafka.LeaderEpoch(f.ControllerEpoch.Value))), Version: f.ControllerEpoch.Version},
		&client.DeleteRequest{Path: z.path(znode.MigrationPath), Version: f.Migration.Version},
		&client.DeleteRequest{Path: z.path(znode.ControllerPath), Version: -1}, // the epoch's version check proves that this controller owns it
	}
	results, err := z.conn.Multi(ops...)
	if err != nil {
		return fmt.Errorf("return control of ZooKeeper to the brokers: %w", z.transactionError(ctx, results, nil, len(ops), err))
	}
	return nil
}

// Released reports whether /migration is absent and no KRaft controller holds /controller.
func (z *Client) Released(ctx context.Context) (bool, error) {
	_, ok, err := z.Get(ctx, znode.MigrationPath)
	if ok || err != nil {
		return false, err
	}
	n, ok, err := z.Get(ctx, znode.ControllerPath)
	if !ok || err != nil {
		return err == nil, err
	}
	c, err := znode.DecodeController(n.Data)
	if err != nil {
		return false, fmt.Errorf("%s: %w", znode.ControllerPath, err)
	}
	return c.KRaftEpoch < 0, nil
}
