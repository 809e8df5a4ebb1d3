package main

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"slices"
	"strings"
	"syscall"

	"kvorum/admin"
	"kvorum/config"
	"kvorum/metadatalog/nodedir"
)

// imageClusterID is the default CLUSTER_ID of both the Apache Kafka and the kvorum container image.
const imageClusterID = "5L6g3nShT-eMCtK--X86sw"

// formatFirst formats the directories of a new node for the cluster in CLUSTER_ID. It also completes the formatting if the first start was
// interrupted.
func formatFirst(s *settings, logger *slog.Logger) error {
	fresh, err := s.unformatted(logger)
	if err != nil || len(fresh) == 0 {
		return err
	}
	return s.format(fresh, logger)
}

// explain adds a hint to a permission or read-only error on one of the node's directories.
func (s *settings) explain(err error) error {
	var rejected *fs.PathError
	if !errors.As(err, &rejected) {
		return err
	}
	below := func(dir string) bool { return strings.HasPrefix(rejected.Path, dir) }
	switch {
	case errors.Is(err, fs.ErrPermission) && slices.ContainsFunc(s.node.Directories(), below):
		return fmt.Errorf("%w: the log directories must be owned by the user that runs this process (UID %d)", err, os.Getuid())
	case errors.Is(err, syscall.EROFS) && below(s.node.MetadataLogDir):
		return fmt.Errorf("%w: a node cannot run without a writable metadata log; repair the disk, or see docs/operate/repair.md if it is lost", err)
	}
	return err
}

// unformatted returns the directories to format. An unformatted directory alongside directories that are in use is an error, because it may be a disk
// that is not mounted.
func (s *settings) unformatted(logger *slog.Logger) (fresh []string, err error) {
	var used, cluster string // the first formatted directory and its cluster ID
	for _, dir := range s.node.Directories() {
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
	clusterID := s.environment.ClusterID
	switch {
	case used == "" && clusterID == "":
		return nil, fmt.Errorf("%s: %w: run `kvorum storage format` first, or set %s to the ID of the cluster that this new node joins; for a controller that "+
			"has lost its disk, run `kvorum storage replace-controller` instead (docs/operate/repair.md)",
			fresh[0], nodedir.ErrNotFormatted, config.ClusterVariable)
	case used == "":
		return fresh, nil
	}
	if err := s.checkCluster(used, cluster, logger); err != nil || len(fresh) == 0 {
		return nil, err
	}
	if used == s.node.MetadataLogDir && cluster == clusterID && nodedir.Unused(used) {
		return fresh, nil // the first start was interrupted
	}
	return nil, fmt.Errorf("%s is not formatted, but %s is in use: check that the disk is mounted, or add an empty disk with `kvorum storage format "+
		"--ignore-formatted`", fresh[0], used)
}

// format formats new directories.
func (s *settings) format(fresh []string, logger *slog.Logger) error {
	cfg, clusterID := s.node, s.environment.ClusterID
	for _, dir := range fresh {
		if place := notMounted(dir); place != "" {
			return fmt.Errorf("%s is not formatted, and the mount point %s in /etc/fstab is not mounted: mount it, or run `kvorum storage format` to use the "+
				"underlying file system", dir, place)
		}
	}
	format := &admin.Format{
		ClusterID: clusterID, NodeID: cfg.ID, LogDirs: cfg.LogDirs, MetadataLogDir: cfg.MetadataLogDir, Controller: cfg.Controller,
		IgnoreFormatted: true,
	}
	if cfg.Controller {
		var err error
		if format.Bootstrap, err = new(formatFlags).bootstrap(cfg.Migration != nil); err != nil {
			return err
		}
		if format.Voters, err = firstVoters(cfg, clusterID); err != nil {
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

// checkCluster compares a directory's cluster ID with CLUSTER_ID. If the node is configured only by environment variables, a mismatch is an error,
// such as the wrong volume being mounted. If the node has a config file, a mismatch is only a warning: the variable may be meant for another program,
// or the directories may have been formatted manually.
func (s *settings) checkCluster(dir, found string, logger *slog.Logger) error {
	wanted := s.environment.ClusterID
	switch {
	case wanted == "" || found == "" || wanted == found || wanted == imageClusterID:
		return nil
	case s.file != "":
		logger.Warn("ignoring CLUSTER_ID because the directories belong to another cluster", "directory", dir,
			"cluster", found, "variable", wanted)
		return nil
	}
	return fmt.Errorf("%s belongs to cluster %s, but %s is %s: correct or unset the variable, or use an empty directory",
		dir, found, config.ClusterVariable, wanted)
}

// firstVoters returns the initial voters from a controller's configuration. Every controller derives the same list independently.
func firstVoters(cfg *config.Node, clusterID string) ([]nodedir.Voter, error) {
	listener := cfg.Listeners[0]
	if len(cfg.Raft.Voters) < 2 {
		return (&formatFlags{standalone: true}).voters(cfg)
	}
	var voters []nodedir.Voter
	for _, v := range cfg.Raft.Voters {
		address, ok := kafkaAddress(cfg, v)
		if !ok {
			return nil, fmt.Errorf("cannot determine the address of controller %d from controller.quorum.bootstrap.servers: also set controller.quorum.voters, or "+
				"format with `kvorum storage format --initial-controllers`", v.ID)
		}
		voters = append(voters, nodedir.Voter{
			ID: v.ID, DirectoryID: nodedir.DerivedDirectoryID(clusterID, v.ID), Host: address.Host, Port: address.Port, Listener: listener.Name,
		})
	}
	return voters, nil
}

// kafkaAddress returns the address at which brokers reach the controller with the given Raft address. It comes from controller.quorum.voters, or from
// the only bootstrap server on the same host.
func kafkaAddress(cfg *config.Node, raft config.Voter) (found config.Endpoint, ok bool) {
	for _, v := range cfg.Voters {
		if v.ID == raft.ID {
			return v.Endpoint, true
		}
	}
	for _, known := range cfg.BootstrapServers {
		if known.Host == raft.Host {
			if ok {
				return found, false
			}
			found, ok = known, true
		}
	}
	for _, other := range cfg.Raft.Voters {
		ok = ok && (other.ID == raft.ID || other.Host != raft.Host)
	}
	return found, ok
}
