// Package nodedir reads and writes the small files that identify the owner of a directory: meta.properties in every log directory, and kvorum.node,
// with the bootstrap records, alongside the metadata log.
//
// `kvorum storage format` writes these files once. Every start checks them before opening anything else, so that a wiped, foreign or partially
// formatted directory is rejected rather than mistaken for a new one.
package nodedir

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/internal/textfile"
	"kvorum/internal/vfs"
)

// MetaProperties is a directory's meta.properties (MetaProperties.java). ZooKeeper-mode brokers write version 0, and KRaft nodes write version 1. The
// existing version is preserved, so that a directory taken over from Apache Kafka can be handed back.
type MetaProperties struct {
	Version     int
	ClusterID   string
	NodeID      kafka.NodeID
	DirectoryID kafka.DirectoryID // zero if the file has none (version 0)
}

// MetaFile is the file that marks a log directory as formatted.
const MetaFile = "meta.properties"

// LockFile is the file that a broker locks in each log directory, as Apache Kafka brokers do. Formatting and a controller-only node lock it in the log
// directory that holds the metadata log.
const LockFile = ".lock"

// StoreDir is the directory of the metadata store within MetadataDir.
const StoreDir = "store"

// maxFile limits the size of the files that this package reads. It is far above any real size, and guards against an unrelated file with the same
// name.
const maxFile = 64 << 10

// ErrNotFormatted is wrapped by ReadMeta's error if meta.properties does not exist.
var ErrNotFormatted = errors.New("the directory is not formatted")

// ReadMeta reads dir's meta.properties.
func ReadMeta(dir string) (*MetaProperties, error) {
	path := filepath.Join(dir, MetaFile)
	text, err := readSmall(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s: %w; run `kvorum storage format` first, or `kvorum storage replace-controller` if this is a controller that has lost its disk "+
			"(docs/operate/repair.md)", dir, ErrNotFormatted)
	}
	if err != nil {
		return nil, err
	}
	m, err := parseMeta(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w (docs/operate/corruption.md#other-storage-faults)", path, err)
	}
	return m, nil
}

// checksumComment starts the first line of meta.properties. Apache Kafka and earlier releases drop the comment if they rewrite the file.
const checksumComment = "# Remove this line if you edit the file. CRC-32C: "

func checksumLine(rest string) string {
	return fmt.Sprintf("%s%08x", checksumComment, crc32.Checksum([]byte(rest), crc32.MakeTable(crc32.Castagnoli)))
}

func parseMeta(text string) (*MetaProperties, error) {
	if first, rest, _ := strings.Cut(text, "\n"); strings.HasPrefix(first, checksumComment) && first != checksumLine(rest) {
		return nil, errors.New("the file is corrupt: checksum mismatch; correct it and remove its first line")
	}
	if strings.Trim(text, "\x00") == "" {
		return nil, errors.New("the file is corrupt: it is empty or has only zeros; write it again")
	}
	properties, err := config.Parse(text)
	if err != nil {
		return nil, err
	}
	values := map[string]string{}
	for _, p := range properties {
		values[p.Name] = strings.TrimSpace(p.Value)
		if values[p.Name] == "" {
			return nil, fmt.Errorf("line %d is not KEY=VALUE", p.Line)
		}
	}
	m := &MetaProperties{ClusterID: values["cluster.id"], NodeID: kafka.NoNode}
	if v, ok := values["version"]; ok {
		if m.Version, err = strconv.Atoi(v); err != nil {
			return nil, fmt.Errorf("version %q is not a number", v)
		}
	}
	if m.Version < 0 || m.Version > 1 {
		return nil, fmt.Errorf("version is %d, but this release supports only 0 and 1; use a newer kvorum release", m.Version)
	}
	id := values["node.id"]
	if id == "" {
		id = values["broker.id"]
	}
	if m.Version == 1 && (id == "" || m.ClusterID == "") {
		return nil, errors.New("node.id or cluster.id is missing")
	}
	if id != "" {
		n, err := strconv.ParseInt(id, 10, 32)
		if err != nil || n < 0 {
			return nil, fmt.Errorf("node ID %q is not a non-negative integer", id)
		}
		m.NodeID = kafka.NodeID(n)
	}
	if d := values["directory.id"]; d != "" {
		if m.DirectoryID, err = kafka.ParseUUID(d); err != nil {
			return nil, fmt.Errorf("directory.id: %w", err)
		}
		if m.DirectoryID.Reserved() {
			return nil, fmt.Errorf("directory.id %s is reserved", m.DirectoryID)
		}
	}
	return m, nil
}

// WriteMeta durably writes dir's meta.properties. The file and its directory entry are on disk when it returns.
func WriteMeta(dir string, m *MetaProperties) error {
	return WriteFile(filepath.Join(dir, MetaFile), m.encode())
}

// RestoreMeta is like WriteMeta for a corrupt file. It writes in place, because a new inode would make the directory look like a copy.
func RestoreMeta(dir string, m *MetaProperties) error {
	f, err := os.OpenFile(filepath.Join(dir, MetaFile), os.O_WRONLY|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	n, err := f.Write(m.encode())
	if err == nil { // Truncating first would leave an empty file after a failed write or a crash.
		err = f.Truncate(int64(n))
	}
	return errors.Join(err, f.Sync(), f.Close(), vfs.SyncDir(vfs.Default, dir))
}

func (m *MetaProperties) encode() []byte {
	var b strings.Builder
	idKey := "node.id"
	if m.Version == 0 {
		idKey = "broker.id"
	}
	fmt.Fprintf(&b, "version=%d\ncluster.id=%s\n%s=%d\n", m.Version, config.EscapeValue(m.ClusterID), idKey, m.NodeID)
	if !m.DirectoryID.IsZero() {
		fmt.Fprintf(&b, "directory.id=%s\n", m.DirectoryID)
	}
	return []byte(checksumLine(b.String()) + "\n" + b.String())
}

// Unused reports whether a formatted directory contains only the files written by formatting and the mark of an incomplete restore, so no node has run on it.
func Unused(dir string) bool {
	_, restored, _ := ReadRestore(dir) // An unreadable directory does not count as unused in any case.
	return !restored && onlyHas(dir, func(name string) bool {
		return name == MetaFile || name == LockFile || name == "lost+found" || isRestoreFile(name) ||
			name == MetadataDir && onlyHas(filepath.Join(dir, name), FormattingFile)
	})
}

func onlyHas(dir string, expected func(name string) bool) bool {
	entries, err := os.ReadDir(dir)
	return err == nil && !slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return !expected(e.Name()) })
}

func readSmall(path string) (string, error) {
	info, err := os.Stat(path)
	if err != nil {
		return "", err
	}
	if info.Size() > maxFile {
		return "", fmt.Errorf("%s is too large (%d bytes)", path, info.Size())
	}
	return textfile.ReadProperties(path)
}

// WriteFile atomically replaces a file: it writes a temporary file, fsyncs it, renames it and fsyncs the directory. After a crash, the file has
// either the old or the new contents.
func WriteFile(path string, content []byte) error {
	if err := vfs.Replace(vfs.Default, path, content); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}
