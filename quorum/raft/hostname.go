package raft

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

	"kvorum/metadatalog/nodedir"
)

// flagFile is the file in which dragonboat records the host and settings that a directory is bound to.
const flagFile = "dragonboat.ds"

// deploymentDir matches the subdirectory that dragonboat creates inside its per-host directory.
var deploymentDir = regexp.MustCompile(`^\d{20}$`)

// adoptHostname makes a dragonboat directory usable under a different host name. Dragonboat binds a directory to the operating system's host name in
// two ways: it names a subdirectory after the host, and it stores the name in its flag file and refuses to start if the name differs. A container
// gets a new host name on every start. kvorum verifies the replica's identity itself before dragonboat runs, so that check is redundant.
// adoptHostname renames the subdirectory and clears the name in the flag file, which disables dragonboat's check.
//
// Dragonboat must not have the directory open. Each step is atomic and durable, and the next startup completes the work after a crash between steps.
func adoptHostname(dir, hostname string) error {
	if err := forgetHostname(filepath.Join(dir, flagFile)); err != nil {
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
	return syncDir(dir)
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
	content, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("raft: read %s: %w", path, err)
	}
	var status raftpb.RaftDataStatus
	if len(content) < 8 || !bytes.Equal(content[:8], flagSum(content[8:])) || status.Unmarshal(content[8:]) != nil {
		return fmt.Errorf("raft: %s is corrupt: this controller's disk has lost data; see `kvorum storage replace-controller`", path)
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

// syncDir fsyncs a directory.
func syncDir(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return fmt.Errorf("raft: sync %s: %w", dir, err)
	}
	defer f.Close()
	if err := f.Sync(); err != nil {
		return fmt.Errorf("raft: sync %s: %w", dir, err)
	}
	return nil
}
