package migrate

import (
	"context"
	"fmt"
	"math"
	"path/filepath"
	"slices"

	"kvorum/admin/advice"
	"kvorum/admin/metadata"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/nodedir"
	"kvorum/metadatalog/zkmode"
	"kvorum/migration/mirror"
	"kvorum/migration/zk"
	"kvorum/migration/znode"
)

// ZooKeeperRestore describes the changes that bring ZooKeeper up to date with the metadata log after a finalized migration.
type ZooKeeperRestore struct {
	// Offset is the metadata log offset that ZooKeeper is restored to.
	Offset kafka.Offset `json:"offset"`
	// FromExport is set if ZooKeeper no longer held the cluster, so the znodes come from the export.
	FromExport bool `json:"from_export"`
	// Changed lists the later changes in the metadata log, which the restore writes to ZooKeeper.
	Changed []mirror.Difference `json:"changed"`
	// Lost lists the metadata that ZooKeeper, or a broker in ZooKeeper mode, cannot represent.
	Lost []string `json:"lost"`
	// Created counts the znodes created from the export, and Written counts the writes for later changes. Both are 0 in a dry run.
	Created int `json:"created"`
	Written int `json:"written"`
}

// restorer is the node ID that claims ZooKeeper during a restore. No real node has this ID.
const restorer kafka.NodeID = math.MaxInt32

// Restore updates ZooKeeper to the end of the metadata log of a finalized migration, so that brokers can start in ZooKeeper mode again. It starts
// from ZooKeeper's current contents, or from the export that was saved when the migration was finalized, and applies the later changes.
//
// path is the log directory of the last active controller, which must be stopped. export may be "" if ZooKeeper still holds the cluster. Unless
// execute is set, Restore only reports what it would change.
//
// Stop all controllers and brokers first, because changes that they make during the restore are lost. Restore fails if a broker is running in
// ZooKeeper mode or is the ZooKeeper controller. It is safe to retry after an error. When it returns, its writes are durable on a majority of the
// ZooKeeper servers.
func (m *Migration) Restore(ctx context.Context, path, export string, execute bool) (*ZooKeeperRestore, error) {
	im, cluster, err := finalizedImage(path)
	if err != nil {
		return nil, err
	}
	z, err := m.openZooKeeper(ctx)
	if err != nil {
		return nil, err
	}
	defer z.Close()
	tree, err := z.Read(ctx, m.Progress)
	if err != nil {
		return nil, err
	}
	r := &ZooKeeperRestore{Offset: im.At().Offset}
	if znode.Decode(tree).ClusterID == "" {
		if tree, err = exportedTree(export, im); err != nil {
			return nil, err
		}
		r.FromExport = true
	} else if err := checkNoBrokersRunning(tree); err != nil {
		return nil, err
	}
	if has := znode.Decode(tree).ClusterID; cluster != "" && cluster != has {
		return nil, advice.Errorf(advice.CorrectSources, "ZooKeeper belongs to cluster %s, but the metadata log belongs to cluster %s", has, cluster)
	}
	compared := mirror.Compare(tree, im, m.PasswordSecret)
	r.Changed, r.Lost = compared.Differences, slices.Concat(compared.OnlyInLog, lostInRestore(im), zkmode.Caveats(im))
	if !execute {
		return r, nil
	}
	if r.FromExport {
		if r.Created, err = z.Fill(ctx, tree); err != nil {
			return nil, fmt.Errorf("restore ZooKeeper from %s: %w", export, err)
		}
	}
	r.Written, err = m.writeBack(ctx, z, tree, im)
	return r, err
}

// finalizedImage returns the final image in the metadata log of a finalized migration, and the cluster ID. The ID is "" for a checkpoint, which does
// not record it.
func finalizedImage(path string) (im *image.Image, cluster string, err error) {
	log, err := metadata.Open(path)
	if err != nil {
		return nil, "", err
	}
	defer log.Close() // opened read-only
	if err := log.Complete(); err != nil {
		return nil, "", err
	}
	state, err := log.StateAt(metadata.EndOfLog)
	switch {
	case err != nil:
		return nil, "", err
	case state.Image.ZkMigrationState() != image.ZkPostMigration:
		return nil, "",
			advice.Errorf(advice.RollMigrationBack,
				"%s does not contain a finalized migration: roll back an unfinished migration while the controllers are running", path)
	case !metadata.IsControllerStore(log):
		return state.Image, "", nil
	}
	meta, err := nodedir.ReadMeta(filepath.Dir(log.Path))
	if err != nil {
		return nil, "", err
	}
	return state.Image, meta.ClusterID, nil
}

// exportedTree returns the znodes in an export. It fails if the export is newer than the image.
func exportedTree(file string, im *image.Image) (*znode.Tree, error) {
	if file == "" {
		return nil, advice.Errorf(advice.NameZooKeeperExport,
			"ZooKeeper has no /cluster/id: specify the export that was saved when the migration was finalized, or correct the ZooKeeper address")
	}
	e, tree, err := ReadZooKeeperExport(file)
	if err != nil {
		return nil, err
	}
	if e.OffsetAfter > im.At().Offset {
		return nil, fmt.Errorf("%s was exported at offset %d, but the metadata log ends at %d: the export is from another migration, or the log is from a "+
			"lagging controller", file, e.OffsetAfter, im.At().Offset)
	}
	return tree, nil
}

// checkNoBrokersRunning returns an error if a broker is registered in ZooKeeper or is the ZooKeeper controller.
func checkNoBrokersRunning(tree *znode.Tree) error {
	for _, id := range tree.Children(znode.BrokerIDsPath) {
		if n, _ := tree.Get(znode.BrokerIDsPath + "/" + id); n.Ephemeral {
			return fmt.Errorf("broker %s is running in ZooKeeper mode: stop it and wait for its session to expire (zookeeper.session.timeout.ms)", id)
		}
	}
	if c := znode.Decode(tree).Controller; c != nil && c.Value.KRaftEpoch < 0 {
		return fmt.Errorf("broker %d holds /controller: the cluster is already in ZooKeeper mode", c.Value.ID)
	}
	return nil
}

// lostInRestore lists what every restore loses, and any metadata in im that an Apache Kafka 3.9 broker does not support.
func lostInRestore(im *image.Image) []string {
	out := []string{
		"log directory assignments of replicas: brokers find their replicas on disk",
		"KRaft broker registrations, including the fenced and clean shutdown states: brokers register again",
	}
	if im.MetadataVersion() > image.MV39IV0 {
		out = append(out, fmt.Sprintf("metadata.version %v: an Apache Kafka 3.9 broker in ZooKeeper mode does not support later features, and may fail to start "+
			"on data written with them", im.MetadataVersion()))
	}
	return out
}

// writeBack claims ZooKeeper, writes the differences, and releases it with a controller epoch at which the brokers can elect their own controller.
func (m *Migration) writeBack(ctx context.Context, z *zk.Client, tree *znode.Tree, im *image.Image) (written int, err error) {
	epoch := im.At().Epoch + 1
	floor := epoch
	s := znode.Decode(tree)
	for i := range s.Topics {
		for _, state := range s.Topics[i].States {
			floor = max(floor, state.ControllerEpoch)
		}
	}
	fence, err := z.Claim(ctx, zk.Claim{ID: restorer, Epoch: epoch, NowMs: 0, Floor: floor, Force: true})
	if err != nil {
		return 0, err
	}
	report, err := mirror.New(mirror.Config{Client: z, Fence: fence, Secret: m.PasswordSecret, Cipher: m.PasswordCipher}).Apply(ctx, im)
	if err != nil {
		return 0, err
	}
	return report.Writes, z.Release(ctx, fence, floor)
}
