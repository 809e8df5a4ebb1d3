package zk

import (
	"context"
	"errors"
	"fmt"
	"slices"

	client "github.com/go-zookeeper/zk"

	"kvorum/migration/znode"
)

// Fill creates the znodes of a tree, and their ancestors, in a ZooKeeper that has no Kafka metadata. It needs no fence because there is no controller
// yet. Existing znodes are left unchanged, so Fill can be retried after an error. /cluster/id is created last and marks the tree as complete.
// Ephemeral znodes and the znodes that identify the controller are skipped.
//
// Fill returns the number of znodes created, which are durable on a majority of the ZooKeeper servers. The client is closed when ctx is done.
func (z *Client) Fill(ctx context.Context, tree *znode.Tree) (created int, err error) {
	defer z.closeWhenDone(ctx)()
	if err := z.makeChroot(); err != nil {
		return 0, err
	}
	writes := fillWrites(tree)
	for len(writes) > 0 {
		batch := writes[:batchLength(writes)]
		writes = writes[len(batch):]
		n, err := z.create(ctx, batch)
		if created += n; err != nil {
			return created, err
		}
	}
	return created, nil
}

// fillWrites returns the znodes to create, parents first.
func fillWrites(tree *znode.Tree) []znode.Write {
	created := map[string]bool{"/": true, znode.ControllerPath: true, znode.MigrationPath: true, znode.ClusterIDPath: true}
	var writes []znode.Write
	var add func(path string)
	add = func(path string) {
		n, _ := tree.Get(path)
		if created[path] || n.Ephemeral {
			return
		}
		created[path] = true
		add(znode.Parent(path))
		writes = append(writes, znode.Write{Op: znode.Create, Path: path, Data: n.Data})
	}
	for _, path := range tree.Paths() {
		add(path)
	}
	if n, ok := tree.Get(znode.ClusterIDPath); ok {
		add(znode.Parent(znode.ClusterIDPath))
		writes = append(writes, znode.Write{Op: znode.Create, Path: znode.ClusterIDPath, Data: n.Data})
	}
	return writes
}

// makeChroot creates the chroot znode and its ancestors.
func (z *Client) makeChroot() error {
	var paths []string
	for path := z.chroot; path != "" && path != "/"; path = znode.Parent(path) {
		paths = append(paths, path)
	}
	for _, path := range slices.Backward(paths) {
		if _, err := z.conn.Create(path, nil, 0, z.acl(path)); err != nil && !errors.Is(err, client.ErrNodeExists) {
			return fmt.Errorf("create %s in ZooKeeper: %w", path, err)
		}
	}
	return nil
}

// create creates znodes in one transaction, or one at a time if some already exist.
func (z *Client) create(ctx context.Context, writes []znode.Write) (created int, err error) {
	var ops []any
	for _, w := range writes {
		ops = append(ops, z.op(w))
	}
	results, err := z.conn.Multi(ops...)
	switch {
	case err == nil:
		return len(writes), nil
	case !errors.Is(err, client.ErrNodeExists):
		return 0, z.transactionError(ctx, results, writes, 0, err)
	}
	for _, w := range writes {
		_, err := z.conn.Create(z.path(w.Path), w.Data, 0, z.acl(w.Path))
		switch {
		case err == nil:
			created++
		case !errors.Is(err, client.ErrNodeExists):
			return created, z.explain(ctx, "create", w.Path, err)
		}
	}
	return created, nil
}
