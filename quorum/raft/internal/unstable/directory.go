package unstable

import (
	"bytes"
	"crypto/md5"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"

	"github.com/lni/dragonboat/v4/raftpb"

	"kvorum/internal/bounded/readall"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/nodedir"
	"kvorum/quorum/raft/internal/membership"
)

// FlagFile is the file in which dragonboat records the host and settings that a directory is bound to.
const FlagFile = "dragonboat.ds"

// deploymentDir matches the subdirectory that dragonboat creates inside its per-host directory.
var deploymentDir = regexp.MustCompile(`^\d{20}$`)

// AdoptHostname makes a dragonboat directory usable under a different host name. Dragonboat binds a directory to the operating system's host name in
// two ways: it names a subdirectory after the host, and it stores the name in its flag file and refuses to start if the name differs. A container
// gets a new host name on every start. kvorum verifies the replica's identity itself before dragonboat runs, so that check is redundant.
// AdoptHostname renames the subdirectory and clears the name in the flag file, which disables dragonboat's check.
//
// Dragonboat must not have the directory open. Each step is atomic and durable, and the next startup completes the work after a crash between steps.
func AdoptHostname(dir, hostname string) error {
	if err := forgetHostname(filepath.Join(dir, FlagFile)); err != nil {
		return err
	}
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("raft: list %s: %w", dir, err)
	}
	var found []string
	for _, e := range entries {
		if e.IsDir() && holdsDeployment(filepath.Join(dir, e.Name())) {
			found = append(found, e.Name())
		}
	}
	switch {
	case len(found) == 0 || len(found) == 1 && found[0] == hostname:
		return nil
	case len(found) > 1:
		return fmt.Errorf("raft: %s contains raft logs for %d host names (%q) instead of one: files were copied into it",
			dir, len(found), found)
	}
	if err := os.Rename(filepath.Join(dir, found[0]), filepath.Join(dir, hostname)); err != nil {
		return fmt.Errorf("raft: adopt the raft log of host name %q: %w", found[0], err)
	}
	return vfs.SyncDir(vfs.Default, dir)
}

func holdsDeployment(dir string) bool {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return false
	}
	for _, e := range entries {
		if e.IsDir() && deploymentDir.MatchString(e.Name()) {
			return true
		}
	}
	return false
}

// forgetHostname clears the host name in dragonboat's flag file, which consists of 8 bytes of MD5 followed by a protocol buffer.
func forgetHostname(path string) error {
	content, err := readall.File(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("raft: read %s: %w", path, err)
	}
	var status raftpb.RaftDataStatus
	if len(content) < 8 || !bytes.Equal(content[:8], flagSum(content[8:])) || status.Unmarshal(content[8:]) != nil {
		return nodedir.Corruptf("raft: %s is corrupt", path)
	}
	if status.Hostname == "" {
		return nil
	}
	status.Hostname = ""
	body, err := status.Marshal()
	if err != nil {
		return fmt.Errorf("raft: encode %s: %w", path, err)
	}
	return nodedir.WriteFile(path, append(flagSum(body), body...))
}

func flagSum(body []byte) []byte {
	sum := md5.Sum(body)
	return bytes.Clone(sum[8:])
}

// findLog returns the path of the Raft log database, which is under a host name directory and a deployment directory.
func findLog(dir string) (path string, err error) {
	hosts, err := os.ReadDir(dir)
	if err != nil {
		return "", err
	}
	var found []string
	for _, host := range hosts {
		below := filepath.Join(dir, host.Name())
		if !host.IsDir() || !holdsDeployment(below) {
			continue
		}
		numbers, err := os.ReadDir(below)
		if err != nil {
			return "", err
		}
		for _, n := range numbers {
			if deploymentDir.MatchString(n.Name()) {
				found = append(found, filepath.Join(below, n.Name(), "logdb-0"))
			}
		}
	}
	if len(found) != 1 {
		return "", fmt.Errorf("%s contains %d raft logs instead of one", dir, len(found))
	}
	return found[0], nil
}

// SnapshotDirKeeper returns a function that recreates the snapshot directory of a running replica, as dragonboat does at startup. Without that directory,
// the next snapshot panics and bypasses OnPanic. The function does nothing if the layout is unknown, or if the deployment directory is gone too.
func SnapshotDirKeeper(dir string, replica membership.ReplicaID) func() {
	found, _ := fs.Glob(os.DirFS(dir), fmt.Sprintf("*/*/snapshot-part-*/snapshot-%d-%d", membership.ShardID, uint64(replica))) // The pattern is valid.
	return func() {
		for _, name := range found {
			own := filepath.Join(dir, name)
			for _, path := range []string{filepath.Dir(own), own} {
				if os.Mkdir(path, 0o750) == nil { // It normally exists.
					_ = vfs.SyncDir(vfs.Default, filepath.Dir(path)) // If a power loss then takes a received snapshot, startup reports it.
				}
			}
		}
	}
}

// shrunkSnapshotSize is larger than a snapshot file without a store and smaller than any snapshot file with one. A file without a store has a
// 1024-byte header, an empty session table and checksums.
const shrunkSnapshotSize = 1100

// IsShrunk reports whether a Raft snapshot that carried another controller's store no longer contains it. Dragonboat shrinks the file once the store
// has been restored from it. It returns false if it cannot find the file.
func IsShrunk(dir string, index uint64) (is bool) {
	name := fmt.Sprintf("snapshot-%016X.gbsnap", index)
	err := filepath.WalkDir(dir, func(_ string, e fs.DirEntry, err error) error {
		if err != nil || e.Name() != name {
			return err
		}
		info, err := e.Info()
		is = err == nil && info.Size() < shrunkSnapshotSize
		return err
	})
	return err == nil && is
}
