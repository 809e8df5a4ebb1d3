package zk

import (
	"context"

	"golang.org/x/sync/errgroup"

	"kvorum/migration/znode"
)

// ReadClusterState reads the znodes that identify the cluster's controller and brokers: /cluster/id, /controller, /migration, /brokers/ids and every topic's
// assignment, but not the partition states. The driver polls it while waiting for brokers. The client is closed when ctx is done.
func (z *Client) ReadClusterState(ctx context.Context) (*znode.Tree, error) {
	defer z.closeWhenDone(ctx)()
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxInFlight)
	r := &reader{z: z, group: group, tree: znode.NewTree()}
	for _, path := range []string{znode.ClusterIDPath, znode.ControllerPath, znode.MigrationPath} {
		r.fetch(ctx, path)
	}
	err := r.each(ctx, znode.BrokerIDsPath, r.name)
	if err == nil {
		err = r.each(ctx, znode.TopicsPath, func(path string) error { r.fetch(ctx, path); return nil })
	}
	if waited := group.Wait(); err == nil {
		err = waited
	}
	if err != nil {
		return nil, err
	}
	return r.tree, nil
}
