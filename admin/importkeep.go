package admin

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"kvorum/internal/vfs"
	"kvorum/metadatalog/nodedir"
)

// replacedDir has, within a new metadata log, the one that a recovery of the quorum has replaced.
// Brokers have one of that name, too.
const replacedDir = "before-recovery"

// checkTargets: what is written to is new, and no source. A recovery goes on with the directories of
// controllers that are left: their old metadata log is set aside, and a broker on the same node keeps its
// partitions.
func (i *Import) checkTargets(p *ImportPlan) error {
	own, _ := voterOf(p.Voters, i.NodeID)
	for _, dir := range i.dirs() {
		meta, err := nodedir.ReadMeta(dir)
		switch {
		case errors.Is(err, nodedir.ErrNotFormatted):
			continue
		case err != nil:
			return err
		case p.recovery == nil || meta.ClusterID != p.ClusterID || meta.NodeID != i.NodeID:
			return fmt.Errorf("%s is already formatted: the import needs an empty directory, and leaves the old ones as they are", dir)
		case dir == i.MetadataLogDir && meta.DirectoryID != own.DirectoryID:
			return fmt.Errorf("%s has directory id %s, but the new quorum expects controller %d with %s: to keep its partitions, "+
				"run the recovery again with a new output directory and name this directory as a copy; otherwise use an empty directory",
				dir, meta.DirectoryID, i.NodeID, own.DirectoryID)
		case dir != i.MetadataLogDir && meta.DirectoryID == own.DirectoryID:
			return fmt.Errorf("the new quorum expects the metadata log of controller %d in %s, but metadata.log.dir is %s: "+
				"run the recovery again, and list the initial controllers with a new directory id for this one", i.NodeID, dir, i.MetadataLogDir)
		}
		if err := checkStopped(dir); err != nil {
			return err
		}
		p.kept = append(p.kept, dir)
	}
	target := filepath.Join(i.MetadataLogDir, nodedir.MetadataDir)
	if !slices.Contains(p.kept, i.MetadataLogDir) {
		return refuseLeftovers(target)
	}
	if !isDir(filepath.Join(target, nodedir.StoreDir)) {
		return nil
	}
	m, err := OpenMetadata(target) // not while a controller runs on it
	if err != nil {
		return err
	}
	return m.Close()
}

// clearBuilding removes what an interrupted import left, but for a log that it had set aside.
func clearBuilding(building, target string) error {
	if aside := filepath.Join(building, replacedDir); isDir(aside) && !isDir(target) {
		if err := os.Rename(aside, target); err != nil {
			return err
		}
	}
	return os.RemoveAll(building)
}

// setAside moves the metadata log that is replaced into the new one, durably.
func setAside(target, building string) error {
	if !isDir(target) {
		return nil
	}
	if err := os.Rename(target, filepath.Join(building, replacedDir)); err != nil {
		return err
	}
	return vfs.SyncDir(vfs.Default, building)
}
