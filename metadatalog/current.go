package metadatalog

import (
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"strings"

	"kvorum/internal/vfs"
	"kvorum/metadatalog/nodedir"
)

// FormatVersion is the version of the store's format: the keys and values in Pebble, and the file that names the database. It is incremented when an
// older binary would misread what a newer one writes.
const FormatVersion = 1

const (
	// currentFile is the file that names the store's current database. Replacing it atomically switches the store to a restored database.
	currentFile = "metadata-store"
	dbPrefix    = "db-"
	// maxCurrentBytes limits how much of currentFile is read. The file has only a few short lines.
	maxCurrentBytes = 4 << 10
)

var errNewerFormat = errors.New("run the newer kvorum release that wrote it")

// openCurrent opens the database named by the current file in dir, and removes any other databases left by a crash. If the file does not exist, it
// creates an empty store.
func openCurrent(fsys vfs.FS, dir string, log pebbleLog) (*engine, error) {
	path := fsys.PathJoin(dir, currentFile)
	name, err := readCurrent(fsys, path)
	if errors.Is(err, fs.ErrNotExist) {
		return createCurrent(fsys, dir, log)
	}
	if err != nil {
		return nil, err
	}
	e, err := openEngine(fsys, fsys.PathJoin(dir, name), openExisting, log)
	if err != nil {
		return nil, err
	}
	return e, removeOthers(fsys, dir, name) // Pebble has fsynced dir, so a power loss cannot bring back an earlier current file.
}

// openReadOnly opens the database named by the current file in dir without modifying it.
func openReadOnly(fsys vfs.FS, dir string, log pebbleLog) (*engine, error) {
	name, err := readCurrent(fsys, fsys.PathJoin(dir, currentFile))
	if err != nil {
		return nil, err
	}
	return openEngine(fsys, fsys.PathJoin(dir, name), openUnchanged, log)
}

// createCurrent creates an empty store. If a database exists without a current file and is empty, it was left by a crash during an earlier attempt.
// If it contains data, it belongs to a store that lost its current file and is left untouched.
func createCurrent(fsys vfs.FS, dir string, log pebbleLog) (*engine, error) {
	names, err := databases(fsys, dir)
	if err != nil {
		return nil, err
	}
	name := dbName(1)
	path := fsys.PathJoin(dir, name)
	if len(names) > 1 || len(names) == 1 && names[0] != name {
		return nil, missingCurrentError(fsys, dir, names[0])
	}
	if len(names) == 1 {
		if err := clearEmptyDB(fsys, dir, name); err != nil {
			return nil, err
		}
	}
	deferred := newDeferredSyncFS(fsys)
	e, err := openEngine(deferred, path, openOrCreate, log)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(deferred.syncAll(path), writeCurrent(fsys, dir, name), vfs.SyncDir(fsys, fsys.PathDir(dir))); err != nil {
		return nil, errors.Join(err, e.close())
	}
	return e, nil
}

func missingCurrentError(fsys vfs.FS, dir, name string) error {
	return nodedir.Corruptf("open metadata store: %s is missing, but %s contains a database",
		fsys.PathJoin(dir, currentFile), fsys.PathJoin(dir, name))
}

func dbName(n int) string { return fmt.Sprintf("%s%06d", dbPrefix, n) }

func dbNumber(name string) (int, bool) {
	n, err := strconv.Atoi(strings.TrimPrefix(name, dbPrefix))
	return n, err == nil && n > 0 && dbName(n) == name
}

// databases lists the database directories in dir.
func databases(fsys vfs.FS, dir string) (names []string, err error) {
	all, err := fsys.List(dir)
	if err != nil {
		return nil, fmt.Errorf("open metadata store: list %s: %w", dir, err)
	}
	for _, name := range all {
		if _, ok := dbNumber(name); ok {
			names = append(names, name)
		}
	}
	return names, nil
}

func removeOthers(fsys vfs.FS, dir, current string) error {
	names, err := databases(fsys, dir)
	for _, name := range names {
		if name != current {
			err = errors.Join(err, fsys.RemoveAll(fsys.PathJoin(dir, name)))
		}
	}
	return err
}

// readCurrent parses the current file and returns the database's name.
func readCurrent(fsys vfs.FS, path string) (string, error) {
	text, err := vfs.ReadStart(fsys, path, maxCurrentBytes)
	if err != nil {
		return "", fmt.Errorf("open metadata store: read %s: %w", path, err)
	}
	return parseCurrent(string(text), path)
}

func parseCurrent(text, path string) (string, error) {
	lines := strings.Split(text, "\n")
	format, err := strconv.Atoi(strings.TrimPrefix(lines[0], "format="))
	if err != nil || !strings.HasPrefix(lines[0], "format=") || format < 1 {
		return "", fmt.Errorf("open metadata store: %w: %s does not start with format=N", ErrCorrupt, path)
	}
	if format > FormatVersion {
		return "", fmt.Errorf("open metadata store: %s has format %d, but this release supports only up to %d; %w",
			path, format, FormatVersion, errNewerFormat)
	}
	if len(lines) == 3 && lines[2] == "" {
		if name, ok := strings.CutPrefix(lines[1], "database="); ok {
			if _, ok := dbNumber(name); ok {
				return name, nil
			}
		}
	}
	return "", fmt.Errorf("open metadata store: %w: %s does not name a database", ErrCorrupt, path)
}

// writeCurrent atomically and durably makes name the store's database.
func writeCurrent(fsys vfs.FS, dir, name string) error {
	path := fsys.PathJoin(dir, currentFile)
	text := fmt.Sprintf("format=%d\ndatabase=%s\n", FormatVersion, name)
	if err := vfs.Replace(fsys, path, []byte(text)); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}
