package zk

import (
	"context"
	"errors"
	"fmt"
	"sync"

	client "github.com/go-zookeeper/zk"
	"golang.org/x/sync/errgroup"

	"kvorum/migration/znode"
)

const (
	// maxInFlight limits the number of concurrent requests. It is high enough to hide a round-trip time of one millisecond, and low enough for a
	// ZooKeeper that also serves brokers.
	maxInFlight = 64
	// maxNodes limits the number of znodes read. It is five times the count for 100,000 partitions.
	maxNodes = 2_000_000
)

// singlePaths lists the znodes that are read individually.
var singlePaths = []string{
	znode.ClusterIDPath, znode.FeaturePath, znode.ControllerPath, znode.ControllerEpochPath, znode.MigrationPath,
	znode.ProducerIDBlockPath, znode.ReassignmentsPath, znode.PreferredElectionPath,
}

// childDataPaths lists the znodes whose children are read with their data.
var childDataPaths = []string{
	znode.BrokerIDsPath, znode.BrokerConfigsPath, znode.ClientConfigsPath, znode.IPConfigsPath, znode.TopicConfigsPath, znode.TokensPath,
}

// childNamePaths lists the znodes for which only the names or the number of children matter.
var childNamePaths = []string{
	znode.DeleteTopicsPath, znode.ISRChangesPath, znode.LogDirEventsPath,
}

// Read reads every znode that znode.Decode uses. A znode that is deleted during the read is treated as absent. ZooKeeper cannot snapshot multiple
// znodes, so the tree is consistent only if there are no concurrent writes, which a controller can rely on after its claim.
//
// If read is not nil, it is called with the number of znodes read so far, by one goroutine at a time. The client is closed when ctx is done. Errors
// include the znode path.
func (z *Client) Read(ctx context.Context, read func(nodes int)) (*znode.Tree, error) {
	defer z.closeWhenDone(ctx)()
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxInFlight)
	r := &reader{z: z, group: group, tree: znode.NewTree(), onProgress: read}
	if err := r.all(ctx); err != nil {
		_ = group.Wait()
		return nil, err
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	return r.tree, nil
}

// Sync waits until the server of this session has caught up with the ensemble's leader, so that later reads include the writes of other sessions.
func (z *Client) Sync(ctx context.Context) error {
	defer z.closeWhenDone(ctx)()
	if _, err := z.conn.Sync(z.path(znode.BrokerIDsPath)); err != nil {
		return z.explain(ctx, "sync", znode.BrokerIDsPath, err)
	}
	return nil
}

// reader holds the state of one Read. The goroutines of group fetch znodes and add them to the tree under mu.
type reader struct {
	z          *Client
	group      *errgroup.Group
	onProgress func(int)

	mu   sync.Mutex
	tree *znode.Tree
}

// all starts every fetch. It runs outside the group, and no goroutine in the group starts another, so the group's limit cannot deadlock the reader.
func (r *reader) all(ctx context.Context) error {
	for _, path := range singlePaths {
		r.fetch(ctx, path)
	}
	for _, root := range childDataPaths {
		if err := r.each(ctx, root, func(path string) error { r.fetch(ctx, path); return nil }); err != nil {
			return err
		}
	}
	for _, root := range childNamePaths {
		if err := r.each(ctx, root, r.name); err != nil {
			return err
		}
	}
	return errors.Join(r.users(ctx), r.acls(ctx), r.topics(ctx))
}

// each adds root to the tree and calls do with the path of each child.
func (r *reader) each(ctx context.Context, root string, do func(path string) error) error {
	children, exists, err := r.z.children(ctx, root)
	if err != nil || !exists {
		return err
	}
	if err := r.name(root); err != nil {
		return err
	}
	for _, name := range children {
		if err := do(root + "/" + name); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// users reads the quotas of users and of user and client pairs.
func (r *reader) users(ctx context.Context) error {
	return r.each(ctx, znode.UserConfigsPath, func(path string) error {
		r.group.Go(func() error {
			if err := r.get(ctx, path); err != nil {
				return err
			}
			return r.each(ctx, path+"/clients", func(path string) error { return r.get(ctx, path) })
		})
		return nil
	})
}

// acls reads the literal and prefixed ACLs. It also adds the pattern and resource type znodes by name, so that Decode can report unknown ones.
func (r *reader) acls(ctx context.Context) error {
	err := r.each(ctx, znode.ExtendedACLsPath, r.name)
	for _, root := range []string{znode.LiteralACLsPath, znode.PrefixedACLsPath} {
		err = errors.Join(err, r.each(ctx, root, func(kind string) error {
			r.group.Go(func() error {
				return r.each(ctx, kind, func(path string) error { return r.rules(ctx, path) })
			})
			return nil
		}))
	}
	return err
}

// rules reads the ACL znode of a resource and its descendants, which Kafka does not use.
func (r *reader) rules(ctx context.Context, path string) error {
	n, below, ok, err := r.z.get(ctx, path)
	if err != nil || !ok {
		return err
	}
	if err := r.add(path, n); err != nil || below == 0 {
		return err
	}
	return r.each(ctx, path, func(path string) error { return r.rules(ctx, path) })
}

// topics reads every topic and the states of its partitions.
func (r *reader) topics(ctx context.Context) error {
	return r.each(ctx, znode.TopicsPath, func(path string) error {
		r.group.Go(func() error { return r.topic(ctx, path) })
		return nil
	})
}

// topic reads a topic's assignment and then the state of each partition. It reads the states concurrently, because one topic may have most of the
// cluster's partitions.
func (r *reader) topic(ctx context.Context, path string) error {
	if err := r.get(ctx, path); err != nil {
		return err
	}
	states, ctx := errgroup.WithContext(ctx)
	states.SetLimit(maxInFlight)
	err := r.each(ctx, path+"/partitions", func(partition string) error {
		states.Go(func() error { return r.get(ctx, partition+"/state") })
		return r.name(partition)
	})
	return errors.Join(err, states.Wait())
}

// name adds a znode to the tree without reading its data.
func (r *reader) name(path string) error { return r.add(path, znode.Node{}) }

// fetch reads a znode in a goroutine of the group.
func (r *reader) fetch(ctx context.Context, path string) {
	r.group.Go(func() error { return r.get(ctx, path) })
}

// get reads a znode into the tree, if it exists.
func (r *reader) get(ctx context.Context, path string) error {
	n, ok, err := r.z.Get(ctx, path)
	if err != nil || !ok {
		return err
	}
	return r.add(path, n)
}

// add adds a znode to the tree.
func (r *reader) add(path string, n znode.Node) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.tree.Len() >= maxNodes {
		return fmt.Errorf("the number of Kafka znodes exceeds the limit of %d", maxNodes)
	}
	if _, ok := r.tree.Get(path); !ok || n.Data != nil {
		r.tree.Add(path, n)
	}
	if r.onProgress != nil {
		r.onProgress(r.tree.Len())
	}
	return nil
}

// Get reads one znode. The second result is false if the znode does not exist.
func (z *Client) Get(ctx context.Context, path string) (znode.Node, bool, error) {
	n, _, ok, err := z.get(ctx, path)
	return n, ok, err
}

// get is like Get but also returns the number of children.
func (z *Client) get(ctx context.Context, path string) (n znode.Node, children int32, exists bool, err error) {
	if err := ctx.Err(); err != nil {
		return n, 0, false, context.Cause(ctx)
	}
	data, stat, err := z.conn.Get(z.path(path))
	switch {
	case errors.Is(err, client.ErrNoNode):
		return n, 0, false, nil
	case err != nil:
		return n, 0, false, z.explain(ctx, "read", path, err)
	}
	return znode.Node{
		Data: data, Version: stat.Version, Ephemeral: stat.EphemeralOwner != 0, CreatedMs: stat.Ctime, CreatedZxid: stat.Czxid, ModifiedZxid: stat.Mzxid,
	}, stat.NumChildren, true, nil
}

// GetAll reads the given znodes concurrently. The result omits znodes that do not exist.
func (z *Client) GetAll(ctx context.Context, paths []string) (map[string]znode.Node, error) {
	defer z.closeWhenDone(ctx)()
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxInFlight)
	var mu sync.Mutex
	found := make(map[string]znode.Node, len(paths))
	for _, path := range paths {
		group.Go(func() error {
			n, ok, err := z.Get(ctx, path)
			if err == nil && ok {
				mu.Lock()
				defer mu.Unlock()
				found[path] = n
			}
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	return found, nil
}

// children returns the names of a znode's children and whether the znode exists.
func (z *Client) children(ctx context.Context, path string) (list []string, exists bool, err error) {
	if err := ctx.Err(); err != nil {
		return nil, false, context.Cause(ctx)
	}
	list, _, err = z.conn.Children(z.path(path))
	switch {
	case errors.Is(err, client.ErrNoNode):
		return nil, false, nil
	case err != nil:
		return nil, false, z.explain(ctx, "list", path, err)
	}
	return list, true, nil
}

// explain wraps the error of a failed request with its operation, its path and any advice.
func (z *Client) explain(ctx context.Context, verb, path string, err error) error {
	switch {
	case ctx.Err() != nil:
		err = context.Cause(ctx)
	case z.closed.Load():
		err = fmt.Errorf("%w: %w", ErrClosed, err)
	case errors.Is(err, client.ErrNoAuth):
		err = fmt.Errorf("%w: the znode's ACL denies access to this session; authenticate as the brokers do, with SASL or with their certificate", err)
	}
	return fmt.Errorf("%s %s in ZooKeeper: %w", verb, z.path(path), err)
}
