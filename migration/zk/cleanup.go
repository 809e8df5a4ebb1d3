package zk

import (
	"context"
	"errors"
	"fmt"

	client "github.com/go-zookeeper/zk"

	"kvorum/internal/kafka"
	"kvorum/migration/znode"
)

// CleanUp deletes the /migration znode left by a migration, when /controller is absent or held by a broker. If /controller_epoch is below floor, the
// highest epoch in any partition state, CleanUp raises it to floor and also deletes /controller. A broker then becomes the controller with an epoch
// that allows it to elect leaders. All other znodes belong to the brokers and are not changed.
//
// CleanUp uses one transaction, which is durable when it returns. It returns ErrDeposed if a KRaft controller has claimed ZooKeeper.
func (z *Client) CleanUp(ctx context.Context, floor kafka.LeaderEpoch) error {
	defer z.closeWhenDone(ctx)()
	found, err := z.GetAll(ctx, []string{znode.ControllerEpochPath, znode.ControllerPath, znode.MigrationPath})
	if err != nil {
		return err
	}
	ops, err := z.leaveOps(found, floor)
	if err != nil || len(ops) == 0 {
		return err
	}
	_, err = z.conn.Multi(ops...)
	switch {
	case errors.Is(err, client.ErrBadVersion), errors.Is(err, client.ErrNoNode):
		return fmt.Errorf("clean up the migration state: znodes were modified concurrently, so nothing was changed: %w", err)
	case err != nil:
		return fmt.Errorf("clean up the migration state: %w", z.transactionError(ctx, nil, nil, 0, err))
	}
	return nil
}

// leaveOps returns the operations for CleanUp. They are conditional on the version of /controller_epoch, which every claim changes.
func (z *Client) leaveOps(found map[string]znode.Node, floor kafka.LeaderEpoch) ([]any, error) {
	controller, held := found[znode.ControllerPath]
	if held {
		c, err := znode.DecodeController(controller.Data)
		switch {
		case err != nil:
			return nil, fmt.Errorf("%s: %w", znode.ControllerPath, err)
		case c.KRaftEpoch >= 0:
			return nil, fmt.Errorf("clean up the migration state: %w: controller %d at epoch %d", ErrDeposed, c.ID, c.KRaftEpoch)
		}
	}
	epoch, err := znode.DecodeControllerEpoch(found[znode.ControllerEpochPath].Data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", znode.ControllerEpochPath, err)
	}
	at := found[znode.ControllerEpochPath].Version
	var ops []any
	if n, ok := found[znode.MigrationPath]; ok {
		ops = append(ops, &client.DeleteRequest{Path: z.path(znode.MigrationPath), Version: n.Version})
	}
	if epoch >= floor {
		if len(ops) == 0 {
			return nil, nil
		}
		return append(ops, &client.CheckVersionRequest{Path: z.path(znode.ControllerEpochPath), Version: at}), nil
	}
	if held {
		ops = append(ops, &client.DeleteRequest{Path: z.path(znode.ControllerPath), Version: controller.Version})
	}
	return append(ops, &client.SetDataRequest{Path: z.path(znode.ControllerEpochPath), Data: znode.EncodeControllerEpoch(floor), Version: at}), nil
}
