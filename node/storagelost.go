package node

import (
	"context"
	"fmt"
	"path/filepath"

	"kvorum/internal/problem"
	"kvorum/metadatalog/nodedir"
)

// rescueMetadata writes the controller's image to its log directory if the metadata log in it is deleted. When that
// happens on every combined node, the images in memory are the only copies. It returns when ctx ends.
func (c *controllerRole) rescueMetadata(ctx context.Context) {
	select {
	case <-ctx.Done():
		return
	case <-c.log.StorageLost():
	}
	// If the log directory is gone too, its path may lead to another file system now.
	_, err := nodedir.ReadMeta(c.cfg.MetadataLogDir)
	var path string
	if err == nil {
		path, err = c.ctl.SaveSnapshotIn(c.cfg.MetadataLogDir)
	}
	if err != nil {
		c.options.Logger.Warn("cannot save the metadata from memory", "error", err)
		return
	}
	c.rescued.Store(&path)
}

// storageLost reports whether the metadata log was deleted or replaced while the controller runs.
func (c *controllerRole) storageLost() bool {
	select {
	case <-c.log.StorageLost():
		return true
	default:
		return false
	}
}

// storageProblems reports a lost metadata log to health checks.
func (c *controllerRole) storageProblems() []problem.Problem {
	if !c.storageLost() {
		return nil
	}
	summary := fmt.Sprintf("the metadata log of controller %d in %s was deleted or replaced", c.cfg.ID, filepath.Join(c.cfg.MetadataLogDir, nodedir.MetadataDir))
	if path := c.rescued.Load(); path != nil {
		summary += "; the controller saved its metadata to " + *path
	}
	return []problem.Problem{{
		Kind: problem.ControllerStorageLost, Summary: summary,
		Impact: "the controller no longer votes or acknowledges changes, and a broker in the same process receives no metadata updates",
		Remedy: "if a majority of the controllers is intact, stop this node, run `kvorum storage replace-controller -c server.properties` on it " +
			"and start it; otherwise use `kvorum quorum recover`",
	}}
}
