package run

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"kvorum/internal/kafka"
	"kvorum/internal/plural"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/migration/convert"
	"kvorum/migration/driver"
	"kvorum/migration/mirror"
	"kvorum/migration/zk"
	"kvorum/migration/zkbroker"
	"kvorum/migration/zkbroker/control"
	"kvorum/migration/znode"
)

// readState reads the current controller and the brokers from ZooKeeper.
func (t *term) readState(ctx context.Context, done *driver.Done) error {
	tree, err := t.client.ReadClusterState(ctx)
	if err != nil {
		return err
	}
	z, err := t.driverView(tree)
	done.ZooKeeper = z
	return err
}

// driverView extracts the driver's view of ZooKeeper from a tree.
func (t *term) driverView(tree *znode.Tree) (driver.ZooKeeper, error) {
	z := driver.ZooKeeper{Migration: znode.NoMigration}
	snapshot := znode.Decode(tree)
	if snapshot.ClusterID != t.runner.config.ClusterID {
		return z, fmt.Errorf("ZooKeeper's /cluster/id is %q, but the controllers have cluster ID %q: format the controllers with ZooKeeper's cluster ID, or "+
			"correct zookeeper.connect", snapshot.ClusterID, t.runner.config.ClusterID)
	}
	if snapshot.Migration != nil {
		z.Migration = snapshot.Migration.Value
	}
	if snapshot.Controller != nil {
		z.Controller, z.HasController = snapshot.Controller.Value, true
	}
	for _, p := range snapshot.Problems { // an unparsable znode must not be treated as absent
		if p.Path == znode.ControllerPath || p.Path == znode.MigrationPath {
			return z, p
		}
	}
	z.Brokers = snapshot.BrokerIDs()
	for _, name := range tree.Children(znode.BrokerIDsPath) {
		id, err := strconv.ParseInt(name, 10, 32)
		if err != nil {
			return z, fmt.Errorf("invalid broker ID in %s/%s", znode.BrokerIDsPath, name)
		}
		z.Brokers = append(z.Brokers, kafka.BrokerID(id))
	}
	slices.Sort(z.Brokers)
	z.Brokers = slices.Compact(z.Brokers)
	return z, nil
}

// claim makes this controller the controller in ZooKeeper. Before the metadata copy, it first checks that all metadata can be converted and that it
// can send requests to every broker. A cluster that cannot be migrated therefore keeps its ZooKeeper controller.
func (t *term) claim(ctx context.Context) error {
	floor := kafka.NoEpoch // after the copy, states carry the epochs of earlier KRaft leaders, which are lower than t.epoch
	if im := t.runner.latestImage(); im.ZkMigrationState() == int8(driver.PreMigration) {
		if err := t.checkBrokerAccess(ctx, im); err != nil {
			return err
		}
		if err := t.checkPendingRequests(ctx); err != nil {
			return err
		}
		snapshot, _, err := t.convert(ctx)
		if err != nil {
			return err
		}
		if err := t.checkIDs(ctx, im, snapshot); err != nil {
			return fmt.Errorf("not claiming ZooKeeper: %w", err)
		}
		floor = highestEpoch(snapshot)
	}
	return t.acquire(ctx, floor, false)
}

// checkPendingRequests returns an error while a broker is the controller and has requests in /admin to finish. A KRaft controller ignores those znodes,
// so they would run after a rollback and undo later changes. If a KRaft controller already holds the claim, waiting would never end.
func (t *term) checkPendingRequests(ctx context.Context) error {
	tree := znode.NewTree()
	for _, path := range []string{znode.ControllerPath, znode.ReassignmentsPath, znode.PreferredElectionPath} {
		n, exists, err := t.client.Get(ctx, path)
		if err != nil {
			return err
		}
		if exists {
			tree.Add(path, n)
		}
	}
	s := znode.Decode(tree)
	if s.Claimed() || len(s.Reassignments)+len(s.Elections) == 0 {
		return nil
	}
	return fmt.Errorf("not claiming ZooKeeper until its controller has completed the requests in %s and %s", znode.ReassignmentsPath, znode.PreferredElectionPath)
}

// checkBrokerAccess checks that this controller can send requests to every broker in ZooKeeper mode.
func (t *term) checkBrokerAccess(ctx context.Context, im *image.Image) error {
	c := t.runner.senderConfig(0)
	for b := range im.Brokers() {
		if !b.IsMigratingZkBroker {
			continue
		}
		if err := zkbroker.CheckAccess(ctx, c, b); err != nil {
			return fmt.Errorf("not claiming ZooKeeper: %w", err)
		}
	}
	return nil
}

// acquire claims ZooKeeper with a /controller_epoch of at least floor. If force is true, it overrides a claim with a higher KRaft epoch.
func (t *term) acquire(ctx context.Context, floor kafka.LeaderEpoch, force bool) error {
	r := t.runner
	fence, err := t.client.Claim(ctx, zk.Claim{ID: r.config.Node, Epoch: t.epoch, NowMs: r.config.Clock.Now().UnixMilli(), Floor: floor, Force: force})
	if err != nil {
		return err
	}
	if t.sender != nil { // left from a previous claim
		t.sender.Close()
		t.sender = nil
	}
	t.fence, t.mirror, t.read = fence, nil, nil // data read before the claim may be stale
	config := r.senderConfig(fence.ControllerEpoch.Value)
	// No KRaft controller contacts the brokers before it has recorded the copy in /migration.
	if t.inherits = !fence.Migration.Value.Copied(); t.inherits {
		for b := range r.latestImage().Brokers() {
			config.Inherited = append(config.Inherited, b.Epoch)
		}
	}
	if t.sender, err = zkbroker.New(config); err != nil {
		return err
	}
	r.updateStatus(t, func(s *Status) { s.ControllerEpoch, s.sender = fence.ControllerEpoch.Value, t.sender })
	return nil
}

// senderConfig returns the configuration for sending requests to brokers with the given /controller_epoch.
func (r *Runner) senderConfig(epoch int32) zkbroker.Config {
	return zkbroker.Config{
		Header: control.Header{Controller: r.config.Node, ControllerEpoch: epoch, Listener: r.config.Listener}, Dial: r.config.Dial, Log: r.config.Log,
	}
}

// highestEpoch returns the highest controller epoch in any partition state.
func highestEpoch(s *znode.Snapshot) kafka.LeaderEpoch {
	highest := kafka.NoEpoch
	for i := range s.Topics {
		for _, state := range s.Topics[i].States {
			highest = max(highest, state.ControllerEpoch)
		}
	}
	return highest
}

// convert reads all of ZooKeeper and converts it to metadata records. It returns an error if any znode cannot be converted.
func (t *term) convert(ctx context.Context) (*znode.Snapshot, []record.Message, error) {
	r := t.runner
	if err := t.client.Sync(ctx); err != nil {
		return nil, nil, err
	}
	read := 0
	tree, err := t.client.Read(ctx, func(nodes int) {
		if nodes-read >= 1000 { // coarse progress is enough for the status
			read = nodes
			r.updateStatus(t, func(s *Status) { s.Read = nodes })
		}
	})
	if err != nil {
		return nil, nil, err
	}
	r.updateStatus(t, func(s *Status) { s.Read = tree.Len() })
	t.read = tree
	snapshot := znode.Decode(tree)
	if err := snapshot.Blocking(); err != nil {
		return nil, nil, fmt.Errorf("cannot copy metadata from ZooKeeper: %w", err)
	}
	snapshot.ApplyRestarts(tree)
	messages, problems := convert.Records(snapshot, convert.Options{
		MetadataVersion: r.latestImage().MetadataVersion(), Secret: r.config.Secret, NewID: newID,
	})
	if len(problems) > 0 {
		var all []error
		for _, p := range problems[:min(len(problems), maxProblems)] {
			all = append(all, p)
		}
		return nil, nil, fmt.Errorf("cannot copy metadata from ZooKeeper: %s cannot be converted: %w", plural.Count(len(problems), "znode"), errors.Join(all...))
	}
	return snapshot, messages, nil
}

// maxProblems is the maximum number of znode problems in one error message.
const maxProblems = 10

// newID returns a random ID for an ACL.
func newID() kafka.UUID {
	id, err := kafka.RandomUUID(rand.Reader)
	if err != nil {
		panic(err) // crypto/rand never fails
	}
	return id
}

// reportWaiting records in the status that the action is waiting for ZooKeeper. The message is cleared when the action ends.
func (t *term) reportWaiting(err error) {
	t.runner.updateStatus(t, func(s *Status) { s.Err = "waiting for ZooKeeper: " + err.Error() })
}

// maxWarnedPaths limits the number of paths that a term remembers having logged a warning for.
const maxWarnedPaths = 1000

// warnOnce logs the metadata that ZooKeeper cannot store, once per znode.
func (t *term) warnOnce(problems []znode.Problem) {
	for _, p := range problems {
		if t.warned[p.Path] || len(t.warned) >= maxWarnedPaths {
			continue
		}
		if t.warned == nil {
			t.warned = map[string]bool{}
		}
		t.warned[p.Path] = true
		t.runner.config.Log.Warn("cannot store part of the metadata in ZooKeeper, dual write continues", "path", p.Path, "error", p.Err)
	}
}

// write writes the latest image to ZooKeeper.
func (t *term) write(ctx context.Context, done *driver.Done) error {
	im := t.runner.latestImage()
	if state := driver.LogState(im.ZkMigrationState()); state != driver.Migration {
		panic(fmt.Sprintf("run: attempt to write an image in migration state %d to ZooKeeper", state)) // the write would delete all metadata
	}
	if t.mirror == nil {
		t.mirror = mirror.New(mirror.Config{
			Client: t.client, Fence: t.fence, Secret: t.runner.config.Secret, Cipher: t.runner.config.Cipher, Read: t.read, OnWait: t.reportWaiting,
		})
		t.read = nil
	}
	report, err := t.mirror.Apply(ctx, im)
	if err != nil {
		return err
	}
	if report.Reconciled || report.Conflicts > 0 {
		t.runner.config.Log.Info("wrote metadata to ZooKeeper", "offset", im.At().Offset, "writes", report.Writes, "reconciled",
			report.Reconciled, "conflicts", report.Conflicts)
	}
	t.warnOnce(report.Problems)
	t.written, done.Written = im, im.At().Offset
	t.runner.updateStatus(t, func(s *Status) { s.Written, s.outdated = im.At().Offset, t.mirror.Outdated() })
	return nil
}

// handOver makes this controller known to the inherited brokers, once. Until then, a broker rejects config changes and cannot give up its leadership, so dual
// write is reported only afterward. A broker that is still fenced follows when it is unfenced. A rollback must not call handOver, because the brokers would
// change controllers twice in quick succession.
func (t *term) handOver(ctx context.Context) {
	if t.inherits {
		t.inherits = false
		t.sender.PublishAndWait(ctx, t.written)
	}
}
