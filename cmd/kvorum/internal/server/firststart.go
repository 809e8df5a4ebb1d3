package server

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"kvorum/admin/storage"
	"kvorum/broker/storage/sidecar"
	storagecmd "kvorum/cmd/kvorum/internal/cmd/storage"
	"kvorum/cmd/kvorum/internal/configfile"
	"kvorum/config"
	"kvorum/metadatalog/nodedir"
)

// imageClusterID is the default CLUSTER_ID of both the Apache Kafka and the kvorum container image.
const imageClusterID = "5L6g3nShT-eMCtK--X86sw"

// formatOnFirstStart formats the directories of a new node for the cluster in CLUSTER_ID. It also completes the formatting if the first start was
// interrupted.
func formatOnFirstStart(s *configfile.Settings, logger *slog.Logger) error {
	if err := s.CheckLogDirs(); err != nil {
		return err
	}
	if err := nodedir.CheckMetadataLogDir(s.Node.MetadataLogDir, s.Node.LogDirs); err != nil {
		return err
	}
	fresh, err := unformattedDirs(s, logger)
	if err != nil || len(fresh) == 0 {
		return err
	}
	return formatDirs(s, fresh, logger)
}

// withDirectoryHint adds a hint to a permission or read-only error on one of the node's directories.
func withDirectoryHint(s *configfile.Settings, err error) error {
	relative := slices.ContainsFunc(s.Node.Directories(), func(dir string) bool { return !filepath.IsAbs(dir) })
	if cwd, unknown := os.Getwd(); relative && unknown == nil && errors.Is(err, nodedir.ErrNotFormatted) {
		return fmt.Errorf("%w; first check the working directory, because relative log directories are resolved in %s", err, cwd)
	}
	var rejected *fs.PathError
	if !errors.As(err, &rejected) {
		return err
	}
	below := func(dir string) bool { return strings.HasPrefix(filepath.Clean(rejected.Path), filepath.Clean(dir)) }
	switch {
	case errors.Is(err, fs.ErrPermission) && slices.ContainsFunc(s.Node.Directories(), below):
		return fmt.Errorf("%w: the log directories must be owned by the user that runs this process (UID %d)", err, os.Getuid())
	case errors.Is(err, syscall.EROFS) && below(s.Node.MetadataLogDir):
		return fmt.Errorf("%w: a node cannot run without a writable metadata log; repair the disk, or see docs/operate/repair.md if it is lost", err)
	}
	return err
}

// unformattedDirs returns the directories to format. An unformatted directory alongside directories that are in use is an error, because it may be a disk
// that is not mounted.
func unformattedDirs(s *configfile.Settings, logger *slog.Logger) (fresh []string, err error) {
	var used, cluster string // the first formatted directory and its cluster ID
	for _, dir := range s.Node.Directories() {
		meta, err := nodedir.ReadMeta(dir)
		switch {
		case errors.Is(err, nodedir.ErrNotFormatted):
			fresh = append(fresh, dir)
		case err != nil && (used == "" || nodedir.Unused(used)):
			return nil, err // a broker tolerates a failed directory, except on its first start
		case err == nil && used == "":
			used, cluster = dir, meta.ClusterID
		}
	}
	clusterID, lost := s.Environment.ClusterID, slices.IndexFunc(fresh, usedByBroker)
	switch {
	case lost >= 0 && (used != "" || clusterID == ""):
		return nil, fmt.Errorf("%s has a broker's data, but no meta.properties: restore that file (docs/operate/corruption.md#other-storage-faults)", fresh[lost])
	case used == "" && clusterID == "":
		return nil, fmt.Errorf("%s: %w: run `kvorum storage format` first, or set %s to the ID of the cluster that this new node joins; for a controller that "+
			"has lost its disk, run `kvorum storage replace-controller` instead (docs/operate/repair.md)",
			fresh[0], nodedir.ErrNotFormatted, config.ClusterVariable)
	case used == "":
		return fresh, nil
	}
	if err := checkClusterID(s, used, cluster, logger); err != nil || len(fresh) == 0 {
		return nil, err
	}
	if used == s.Node.MetadataLogDir && cluster == clusterID && nodedir.Unused(used) {
		return fresh, nil // the first start was interrupted
	}
	return nil, fmt.Errorf("%s is not formatted, but %s is in use: check that the disk is mounted, or add an empty disk with `kvorum storage format "+
		"--ignore-formatted`", fresh[0], used)
}

func usedByBroker(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, sidecar.Incarnation.Name))
	return err == nil
}

// formatDirs formats new directories.
func formatDirs(s *configfile.Settings, fresh []string, logger *slog.Logger) error {
	cfg, clusterID := s.Node, s.Environment.ClusterID
	for _, dir := range fresh {
		if mount := notMounted(dir); mount != "" {
			return fmt.Errorf("%s is not formatted, and the mount point %s in /etc/fstab is not mounted: mount it, or run `kvorum storage format` to use the "+
				"underlying file system", dir, mount)
		}
	}
	format := &storage.Format{
		ClusterID: clusterID, NodeID: cfg.ID, LogDirs: cfg.LogDirs, MetadataLogDir: cfg.MetadataLogDir, Controller: cfg.Controller,
		IgnoreFormatted: true,
	}
	if cfg.Controller {
		var err error
		if format.Bootstrap, err = storagecmd.BootstrapRecords("", cfg.Migration != nil); err != nil {
			return err
		}
		if format.Voters, err = storagecmd.InitialVoters(cfg, clusterID); err != nil {
			return err
		}
	}
	results, err := format.Run()
	for _, r := range results {
		if r.Formatted {
			logger.Info("formatted a new directory", "directory", r.Directory, "cluster", clusterID)
		}
	}
	return err
}

// checkClusterID compares a directory's cluster ID with CLUSTER_ID. If the node is configured only by environment variables, a mismatch is an error,
// such as the wrong volume being mounted. If the node has a config file, a mismatch is only a warning: the variable may be meant for another program,
// or the directories may have been formatted manually.
func checkClusterID(s *configfile.Settings, dir, found string, logger *slog.Logger) error {
	wanted := s.Environment.ClusterID
	switch {
	case wanted == "" || found == "" || wanted == found || wanted == imageClusterID:
		return nil
	case s.File != "":
		logger.Warn("ignoring CLUSTER_ID because the directories belong to another cluster", "directory", dir,
			"cluster", found, "variable", wanted)
		return nil
	}
	return fmt.Errorf("%s belongs to cluster %s, but %s is %s: correct or unset the variable, or use an empty directory",
		dir, found, config.ClusterVariable, wanted)
}
