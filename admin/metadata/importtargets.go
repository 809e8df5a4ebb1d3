package metadata

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"kvorum/admin/internal/localdir"
	"kvorum/internal/diskspace"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/nodedir"
)

// replacedDir is the subdirectory of a new metadata log that holds the log that a quorum recovery replaced. Brokers use the same name.
const replacedDir = "before-recovery"

// checkTargets verifies that the target directories are unformatted and therefore not sources. The exception is a quorum recovery, which reuses the
// directories of surviving controllers: their old metadata log is set aside, and a broker on the same node keeps its partitions.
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
			return fmt.Errorf("%s is already formatted: the import requires an empty directory and does not modify existing ones", dir)
		case dir == i.MetadataLogDir && meta.DirectoryID != own.DirectoryID:
			return fmt.Errorf("%s has directory ID %s, but the new quorum expects controller %d with directory ID %s: to keep its partitions, run the recovery "+
				"again with a new output directory and specify this directory as a copy; otherwise use an empty directory",
				dir, meta.DirectoryID, i.NodeID, own.DirectoryID)
		case dir != i.MetadataLogDir && meta.DirectoryID == own.DirectoryID:
			return fmt.Errorf("the new quorum expects the metadata log of controller %d in %s, but metadata.log.dir is %s: run the recovery again, and list the "+
				"initial controllers with a new directory ID for this one", i.NodeID, dir, i.MetadataLogDir)
		}
		if err := localdir.CheckStopped(dir); err != nil {
			return err
		}
		p.kept = append(p.kept, dir)
	}
	target := filepath.Join(i.MetadataLogDir, nodedir.MetadataDir)
	if !slices.Contains(p.kept, i.MetadataLogDir) {
		return nodedir.CheckNoMetadataLog(i.MetadataLogDir)
	}
	if !isDir(filepath.Join(target, nodedir.StoreDir)) {
		return nil
	}
	m, err := Open(target) // fails if a controller is running on it
	if err != nil {
		return err
	}
	return m.Close()
}

// clearBuilding removes the temporary directory of an interrupted import. If that import had set aside the old log, clearBuilding first moves it
// back.
func clearBuilding(building, target string) error {
	if aside := filepath.Join(building, replacedDir); isDir(aside) && !isDir(target) {
		if err := os.Rename(aside, target); err != nil {
			return err
		}
	}
	return os.RemoveAll(building)
}

// setAside durably moves the old metadata log into the new log's directory. It deletes the old reserve file, which nothing would ever release.
func setAside(target, building string) error {
	if !isDir(target) {
		return nil
	}
	if err := os.RemoveAll(filepath.Join(target, diskspace.ReserveFile)); err != nil {
		return err
	}
	if err := os.Rename(target, filepath.Join(building, replacedDir)); err != nil {
		return err
	}
	return vfs.SyncDir(vfs.Default, building)
}
