package nodedir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"

	"kvorum/internal/bounded/readall"
	"kvorum/internal/vfs"
)

// RestoreFile exists in the metadata log directory once a restore from a bucket has begun. It has a JSON object while the restore is incomplete, and the digest
// of its plan afterwards.
const RestoreFile = "kvorum-restored"

// oldProgressFile is where releases up to 0.10.0 keep that JSON object.
const oldProgressFile = "kvorum-restoring"

var digest = regexp.MustCompile(`^[0-9a-f]{32}$`)

// isRestoreFile reports whether a file of the metadata log directory belongs to the state of a restore.
func isRestoreFile(name string) bool {
	return name == RestoreFile || name == vfs.Temporary(RestoreFile) || name == oldProgressFile || name == vfs.Temporary(oldProgressFile)
}

// ReadRestore returns the content of RestoreFile, or nil if no restore has begun in a metadata log directory.
func ReadRestore(dir string) (content []byte, complete bool, err error) {
	if content, err = readall.File(filepath.Join(dir, oldProgressFile)); !errors.Is(err, fs.ErrNotExist) {
		return content, false, err
	}
	if content, err = readall.File(filepath.Join(dir, RestoreFile)); errors.Is(err, fs.ErrNotExist) {
		return nil, false, nil
	}
	if complete = digest.Match(content); err == nil && !complete && !json.Valid(content) {
		return nil, false, fmt.Errorf("%s is corrupt: remove it if the restore of this node has completed, and otherwise empty the log directories and format them",
			filepath.Join(dir, RestoreFile))
	}
	return content, complete, err
}

// WriteRestore durably replaces the content of RestoreFile. Only the owner can read it, because the progress has the credentials of the first users.
func WriteRestore(dir string, content []byte) error {
	private := func(temporary string) ([]byte, error) { return content, os.Chmod(temporary, 0o600) }
	if err := vfs.ReplaceWith(vfs.Default, filepath.Join(dir, RestoreFile), private); err != nil {
		return err
	}
	if err := os.RemoveAll(filepath.Join(dir, oldProgressFile)); err != nil {
		return err
	}
	return vfs.SyncDir(vfs.Default, dir)
}

// CheckNotRestoring returns an error if a restore from a bucket has begun in a metadata log directory and is incomplete.
func CheckNotRestoring(dir string) error {
	content, complete, err := ReadRestore(dir)
	if content != nil && !complete {
		return fmt.Errorf("the restore of %s is incomplete: run `kvorum cluster restore` again, or empty the log directories and format them "+
			"to use the node without a restore", dir)
	}
	return err
}
