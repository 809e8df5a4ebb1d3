package nodedir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// The names of a metadata log while `kvorum storage move-metadata` runs: the copy in the new directory, and the original once the copy is durable.
const (
	IncomingMetadataDir = MetadataDir + ".incoming"
	RetiredMetadataDir  = MetadataDir + ".retired"
)

// MoveTargetFile is written into the original before it is retired. It names the directory with the current copy, because an abandoned move can leave another.
const MoveTargetFile = "kvorum-moved-to"

// MoveTarget returns the directory to which a log directory's retired metadata log was copied, or "".
func MoveTarget(dir string) string {
	target, _ := readSmall(filepath.Join(dir, RetiredMetadataDir, MoveTargetFile))
	return target
}

func exists(path ...string) bool {
	_, err := os.Stat(filepath.Join(path...))
	return err == nil
}

// CheckNoMetadataLog returns an error if a log directory has more of a metadata log than formatting creates. If it were formatted, a controller would forget
// its votes, and a broker would continue with the log of another cluster.
func CheckNoMetadataLog(dir string) error {
	metadata := filepath.Join(dir, MetadataDir)
	entries, err := os.ReadDir(metadata)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read the metadata directory: %w", err)
	}
	for _, e := range entries {
		if !FormattingFile(e.Name()) {
			return fmt.Errorf("%s contains %s from an earlier metadata log: move it away before formatting", metadata, e.Name())
		}
	}
	return nil
}

// HasMetadataLog reports whether CheckNoMetadataLog fails for a log directory that is accessible.
func HasMetadataLog(dir string) bool {
	return exists(dir, MetadataDir) && CheckNoMetadataLog(dir) != nil
}

// MisplacedMetadataLog returns the log directory that has the node's metadata log instead of metadataLogDir, or "". A log that remains elsewhere while
// metadataLogDir has one is outdated, and does not count.
func MisplacedMetadataLog(metadataLogDir string, logDirs []string) string {
	if HasMetadataLog(metadataLogDir) {
		return ""
	}
	for _, dir := range logDirs {
		if exists(dir, MetadataDir, StoreDir) || exists(dir, RetiredMetadataDir) {
			return dir
		}
	}
	return ""
}

// CheckMetadataLogDir keeps a node from starting an empty metadata log alongside the one that it has.
func CheckMetadataLogDir(metadataLogDir string, logDirs []string) error {
	dir := MisplacedMetadataLog(metadataLogDir, logDirs)
	if dir == "" {
		return nil
	}
	if !HasMetadataLog(dir) {
		return fmt.Errorf("the move of the metadata log out of %s was interrupted: set metadata.log.dir=%s, and run `kvorum storage move-metadata` again",
			dir, MoveTarget(dir))
	}
	return fmt.Errorf("the node's metadata log is in %s, but its config expects it in %s: check that the disk is mounted, and then run "+
		"`kvorum storage move-metadata`, or set metadata.log.dir=%[1]s (docs/operate/cluster.md#move-the-metadata-log)", dir, metadataLogDir)
}
