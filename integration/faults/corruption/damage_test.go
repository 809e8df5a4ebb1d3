//go:build processes

package corruption

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"kvorum/integration/kit/cluster"
)

// damage is a way in which a file goes bad.
type damage string

const (
	flippedBit   damage = "flipped-bit"
	zeroedPage   damage = "zeroed-page"
	truncation   damage = "truncation"
	deletion     damage = "deletion"
	olderVersion damage = "older-version"
)

const pageBytes = 4096

// errNoTarget means that the workload has not created what a case needs.
var errNoTarget = errors.New("nothing to damage")

// version is the content of a file at one time.
type version struct {
	path string
	data []byte
}

// readVersion reads up to 8 MiB of a file. Only the disk reserve and preallocated files are larger.
func readVersion(path string) (version, error) {
	file, err := os.Open(path)
	if err != nil {
		return version{}, err
	}
	defer file.Close()
	data, err := io.ReadAll(io.LimitReader(file, 8<<20))
	return version{path, data}, err
}

// remains reports whether the file still has this content.
func (v version) remains() bool {
	now, err := readVersion(v.path)
	return err == nil && bytes.Equal(now.data, v.data)
}

// history holds the earlier versions of the files in each directory, oldest first.
type history map[string][]version

var renamedSuffix = regexp.MustCompile(`\.[0-9a-f]{32}-(delete|stray)$`)

// older returns the latest other version of a file, or else of a preceding file of the same kind.
func (h history) older(now version, k kind) (old version, found bool) {
	dir, name := filepath.Dir(now.path), filepath.Base(now.path)
	for _, v := range slices.Backward(h[renamedSuffix.ReplaceAllString(dir, "")]) {
		other := filepath.Base(v.path)
		if v.path = filepath.Join(dir, other); other == name && !bytes.Equal(v.data, now.data) {
			return v, true
		}
		if same, _ := filepath.Match(filepath.Base(k.pattern), other); same && other < name && !found {
			old, found = v, true
		}
	}
	return old, found
}

// recordFiles adds a node's files to the history, and fails the test if one of them is of an unknown kind.
func (f *fixture) recordFiles(n *cluster.Node) {
	f.t.Helper()
	f.NoError(fs.WalkDir(os.DirFS(n.DataDir()), ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			k, known := classify(name)
			if !known {
				return fmt.Errorf("%s has the file %s, which no case damages: add its kind to kinds_test.go", n, name)
			}
			if k.pattern != "" && !k.unread {
				err = f.versions.add(filepath.Join(n.DataDir(), name))
			}
		}
		if errors.Is(err, fs.ErrNotExist) { // The node is running.
			return nil
		}
		return err
	}))
}

func (h history) add(path string) error {
	v, err := readVersion(path)
	dir := filepath.Dir(path)
	if err == nil && !slices.ContainsFunc(h[dir], func(old version) bool { return old.path == path && bytes.Equal(old.data, v.data) }) {
		h[dir] = append(h[dir], v)
	}
	return err
}

// apply damages a file of a kind below dir, and returns it before and after the damage. It writes in place, so that open descriptors see the damage.
func (h history) apply(d damage, k kind, dir string) (before, after version, err error) {
	if before, err = readVersion(k.find(dir)); err != nil {
		return before, after, fmt.Errorf("%w: %s has no %s", errNoTarget, dir, k.name)
	}
	path := before.path
	middle := len(bytes.TrimRight(before.data, "\x00")) / 2 // Zeros at the end may be preallocated space.
	switch d {
	case flippedBit:
		err = flipBit(path, int64(middle))
	case zeroedPage:
		page := middle - middle%pageBytes
		err = overwrite(path, int64(page), make([]byte, min(pageBytes, len(before.data)-page)))
	case truncation:
		err = os.Truncate(path, int64(middle))
	case deletion:
		return before, after, os.Remove(path)
	case olderVersion:
		old, found := h.older(before, k)
		if !found {
			return before, after, fmt.Errorf("%w: %s has no older version", errNoTarget, path)
		}
		if _, absent := os.Stat(old.path); absent != nil { // The name changes with each version.
			path, err = old.path, os.Rename(path, old.path)
		}
		err = errors.Join(err, overwrite(path, 0, old.data), os.Truncate(path, int64(len(old.data))))
	}
	after, _ = readVersion(path) // A running node may have removed the file already.
	return before, after, err
}

func overwrite(path string, at int64, data []byte) error {
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = file.WriteAt(data, at)
	return errors.Join(err, file.Close())
}

func flipBit(path string, at int64) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	var b [1]byte
	if _, err := file.ReadAt(b[:], at); err != nil {
		return err
	}
	return overwrite(path, at, []byte{b[0] ^ 1})
}

// state is the state of a node while its files are damaged.
type state string

const (
	running state = "running"
	stopped state = "stopped"
	killed  state = "killed"
)

func (f *fixture) enter(s state, n *cluster.Node) {
	f.t.Helper()
	switch s {
	case stopped:
		n.Stop(f.t)
	case killed:
		n.Kill()
	}
	f.recordFiles(n)
}

// role is a node's role for the damaged partition or for the metadata log.
type role string

const (
	leader   role = "leader"
	follower role = "follower"
)
