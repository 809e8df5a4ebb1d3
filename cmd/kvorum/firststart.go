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

// imageClusterID is CLUSTER_ID in Apache's image and in kvorum's, where nobody sets it.
const imageClusterID = "5L6g3nShT-eMCtK--X86sw"

// formatFirst formats the directories of a node that has none yet, where CLUSTER_ID says
// for which cluster. It ends what a first start began that was interrupted.
func formatFirst(s *settings, logger *slog.Logger) error {
	fresh, err := s.unformatted(logger)
	if err != nil || len(fresh) == 0 {
		return err
	}
	return s.format(fresh, logger)
}

// explain says what to do about a directory of the node that the system refuses.
func (s *settings) explain(err error) error {
	var refused *fs.PathError
	if !errors.As(err, &refused) {
		return err
	}
	below := func(dir string) bool { return strings.HasPrefix(refused.Path, dir) }
	switch {
	case errors.Is(err, fs.ErrPermission) && slices.ContainsFunc(s.node.Directories(), below):
		return fmt.Errorf("%w: log directories have to belong to the user of this process, %d", err, os.Getuid())
	case errors.Is(err, syscall.EROFS) && below(s.node.MetadataLogDir):
		return fmt.Errorf("%w: no node runs without its metadata log; mend the disk, or see docs/operate/repair.md for a lost one", err)
	}
	return err
}

// unformatted are the directories that are to be formatted now. Some that are new beside
// others that are in use may be disks that are not mounted: those are an error.
func (s *settings) unformatted(logger *slog.Logger) (fresh []string, err error) {
	var used, cluster string // the first that is formatted, and for which cluster
	for _, dir := range s.node.Directories() {
		meta, err := nodedir.ReadMeta(dir)
		switch {
		case errors.Is(err, nodedir.ErrNotFormatted):
			fresh = append(fresh, dir)
		case err != nil && (used == "" || nodedir.Unused(used)):
			return nil, err // a broker does without a directory that fails, but not at its first start
		case err == nil && used == "":
			used, cluster = dir, meta.ClusterID
		}
	}
	clusterID := s.environment.ClusterID
	switch {
	case used == "" && clusterID == "":
		return nil, fmt.Errorf("%s: %w: run `kvorum storage format` first, or set %s, the id of the cluster that this new node belongs to; "+
			"for a controller that has lost its disk, run `kvorum storage replace-controller` instead (docs/operate/repair.md)",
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
	return nil, fmt.Errorf("%s is not formatted, and %s is in use: is a disk not mounted? "+
		"`kvorum storage format --ignore-formatted` takes an empty one into service", fresh[0], used)
}

// format formats new directories.
func (s *settings) format(fresh []string, logger *slog.Logger) error {
	cfg, clusterID := s.node, s.environment.ClusterID
	for _, dir := range fresh {
		if place := notMounted(dir); place != "" {
			return fmt.Errorf("%s is not formatted, and nothing is mounted on %s, which /etc/fstab names: mount it, "+
				"or run `kvorum storage format` if the directory is to be on the disk that is there", dir, place)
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

// checkCluster compares the cluster of a directory with CLUSTER_ID. Where variables say what
// the node is, another id is a mistake, such as the wrong volume. Beside a file, it may be
// another program's, or that of directories that were formatted by hand.
func (s *settings) checkCluster(dir, found string, logger *slog.Logger) error {
	wanted := s.environment.ClusterID
	switch {
	case wanted == "" || found == "" || wanted == found || wanted == imageClusterID:
		return nil
	case s.file != "":
		logger.Warn("CLUSTER_ID has no effect: the directories belong to another cluster", "directory", dir,
			"cluster", found, "variable", wanted)
		return nil
	}
	return fmt.Errorf("%s belongs to cluster %s, but %s is %s: set it to the cluster's id or to nothing, or use an empty directory",
		dir, found, config.ClusterVariable, wanted)
}

// firstVoters is the quorum that the settings of a controller name. Each controller
// finds the same one by itself.
func firstVoters(cfg *config.Node, clusterID string) ([]nodedir.Voter, error) {
	listener := cfg.Listeners[0]
	if len(cfg.Raft.Voters) < 2 {
		return (&formatFlags{standalone: true}).voters(cfg)
	}
	var voters []nodedir.Voter
	for _, v := range cfg.Raft.Voters {
		address, ok := kafkaAddress(cfg, v)
		if !ok {
			return nil, fmt.Errorf("controller.quorum.bootstrap.servers does not say which address is controller %d's: "+
				"name them with controller.quorum.voters as well, or format with `kvorum storage format --initial-controllers`", v.ID)
		}
		voters = append(voters, nodedir.Voter{
			ID: v.ID, DirectoryID: nodedir.AgreedDirectoryID(clusterID, v.ID), Host: address.Host, Port: address.Port, Listener: listener.Name,
		})
	}
	return voters, nil
}

// kafkaAddress is where brokers reach the controller that has a Raft address:
// controller.quorum.voters says it, or the one bootstrap server on the same host.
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
