// Package export reads and writes ZooKeeper export files. An export has a header line, one line per znode, and a footer line
// (docs/internals/formats/zookeeper-export.md). Package admin writes an export before it finalizes a migration, and reads the export to restore
// ZooKeeper afterward.
//
//kvorum:pure
package export

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"unicode/utf8"

	"kvorum/internal/bounded/jsondoc"
	"kvorum/internal/jsonfile"
	"kvorum/internal/kafka"
	"kvorum/migration/znode"
)

// Export describes the contents of a ZooKeeper export.
type Export struct {
	File      string `json:"file"`
	ClusterID string `json:"cluster_id"`
	// Offset and OffsetAfter are the offsets in /migration before and after ZooKeeper was read, or kafka.NoOffset if no metadata was copied. Metadata
	// changes between the two offsets may or may not be in the export. If the offsets are equal, the export is exact.
	Offset      kafka.Offset `json:"offset"`
	OffsetAfter kafka.Offset `json:"offset_after"`
	Nodes       int          `json:"nodes"`
	SHA256      string       `json:"sha256"` // checksum of the znode lines
}

// format identifies the file format in the first line of an export (docs/internals/formats/zookeeper-export.md).
const format = "kvorum-zookeeper-export-1"

type header struct {
	Format    string       `json:"format"`
	ClusterID string       `json:"cluster_id"`
	Offset    kafka.Offset `json:"offset"`
}

// node is the line for one znode. Base64 holds data that is not valid UTF-8.
type node struct {
	Path      string `json:"path"`
	Data      string `json:"data,omitempty"`
	Base64    []byte `json:"base64,omitempty"`
	Version   int32  `json:"version"`
	Ephemeral bool   `json:"ephemeral,omitempty"`
}

type footer struct {
	OffsetAfter kafka.Offset `json:"offset_after"`
	Nodes       int          `json:"nodes"`
	SHA256      string       `json:"sha256"`
}

const (
	// maxLine is the maximum line length. A znode holds at most 1 MiB, and JSON escaping can expand each byte to six.
	maxLine = 8 << 20
	// maxNodes matches the limit of zk.Client.Read.
	maxNodes = 2_000_000
)

// Write writes an export: the header, the znodes sorted by path, and a footer whose absence reveals a truncated file. It sets e.Nodes and e.SHA256.
func (e *Export) Write(w io.Writer, tree *znode.Tree) error {
	lines := json.NewEncoder(w)
	if err := lines.Encode(header{Format: format, ClusterID: e.ClusterID, Offset: e.Offset}); err != nil {
		return err
	}
	digest := sha256.New()
	nodes := json.NewEncoder(io.MultiWriter(w, digest))
	paths := slices.Sorted(slices.Values(tree.Paths()))
	for _, path := range paths {
		n, _ := tree.Get(path)
		line := node{Path: path, Version: n.Version, Ephemeral: n.Ephemeral}
		if utf8.Valid(n.Data) {
			line.Data = string(n.Data)
		} else {
			line.Base64 = n.Data
		}
		if err := nodes.Encode(line); err != nil {
			return err
		}
	}
	e.Nodes, e.SHA256 = len(paths), hex.EncodeToString(digest.Sum(nil))
	return lines.Encode(footer{OffsetAfter: e.OffsetAfter, Nodes: e.Nodes, SHA256: e.SHA256})
}

// Read reads an entire export into memory. It returns an error if the file is truncated or modified; an error for a malformed line includes the line
// number.
func Read(r io.Reader) (*Export, *znode.Tree, error) {
	lines := bufio.NewScanner(r)
	lines.Buffer(nil, maxLine)
	var first header
	if !lines.Scan() || jsondoc.Decode(lines.Bytes(), &first) != nil || first.Format != format {
		return nil, nil, errors.Join(fmt.Errorf("line 1 is not a %s header", format), lines.Err())
	}
	e, tree, digest := &Export{ClusterID: first.ClusterID, Offset: first.Offset}, znode.NewTree(), sha256.New()
	for number := 2; lines.Scan(); number++ {
		if bytes.HasPrefix(lines.Bytes(), []byte(`{"offset_after"`)) {
			return e, tree, e.checkFooter(lines.Bytes(), tree, hex.EncodeToString(digest.Sum(nil)))
		}
		if err := parseLine(lines.Bytes(), tree); err != nil {
			return nil, nil, fmt.Errorf("line %d: %w", number, err)
		}
		digest.Write(lines.Bytes())
		digest.Write([]byte{'\n'})
	}
	return nil, nil, errors.Join(errors.New("the file is truncated: the footer line is missing"), lines.Err())
}

// parseLine adds the znode in one line to the tree.
func parseLine(line []byte, tree *znode.Tree) error {
	n := node{}
	if err := jsonfile.UnmarshalValue(line, &n); err != nil {
		return err
	}
	if _, duplicate := tree.Get(n.Path); duplicate || n.Path == "" || n.Path[0] != '/' {
		return fmt.Errorf("invalid or duplicate path %q", n.Path)
	}
	if tree.Len() >= maxNodes {
		return fmt.Errorf("the number of znodes exceeds the limit of %d", maxNodes)
	}
	data := n.Base64
	if data == nil {
		data = []byte(n.Data)
	}
	tree.Add(n.Path, znode.Node{Data: data, Version: n.Version, Ephemeral: n.Ephemeral})
	return nil
}

// checkFooter verifies the znode count and checksum in the footer.
func (e *Export) checkFooter(line []byte, tree *znode.Tree, digest string) error {
	last := footer{OffsetAfter: kafka.NoOffset}
	if err := jsonfile.UnmarshalValue(line, &last); err != nil {
		return fmt.Errorf("invalid footer line: %w", err)
	}
	if last.Nodes != tree.Len() || last.SHA256 != digest {
		return fmt.Errorf("the file was modified: it has %d znodes with SHA-256 %s, but the footer records %d with %s", tree.Len(), digest, last.Nodes, last.SHA256)
	}
	e.OffsetAfter, e.Nodes, e.SHA256 = last.OffsetAfter, last.Nodes, digest
	return nil
}
