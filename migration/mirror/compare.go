package mirror

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/migration"
	"kvorum/migration/convert"
	"kvorum/migration/zk"
	"kvorum/migration/znode"
)

// Kind describes how a znode differs.
type Kind string

// The kinds of differences.
const (
	Missing   Kind = "missing"   // only in the image
	Extra     Kind = "extra"     // only in ZooKeeper
	Different Kind = "different" // in both, with different content
	// Behind means that the version of a partition state znode is lower than the partition epoch. After a rollback, brokers would reject the state as
	// stale.
	Behind Kind = "behind"
	// Unchecked means that the znode could not be compared, for example without the secret of its passwords.
	Unchecked Kind = "unchecked"
)

// Difference describes one znode on which ZooKeeper and the metadata log disagree. Secrets are redacted.
type Difference struct {
	Path      string `json:"path"`
	Kind      Kind   `json:"kind"`
	ZooKeeper string `json:"zookeeper,omitempty"`
	Image     string `json:"image,omitempty"`
}

// Comparison is the result of comparing ZooKeeper with the image at one offset.
type Comparison struct {
	Offset kafka.Offset      `json:"offset"` // last offset included in the image
	Epoch  kafka.LeaderEpoch `json:"epoch"`
	// Items is the number of znodes compared.
	Items int `json:"items"`
	// ZooKeeperHash and ImageHash are SHA-256 digests of each side's paths and canonical content. They are equal if and only if no item is missing,
	// extra or different.
	ZooKeeperHash string       `json:"zookeeper_sha256"`
	ImageHash     string       `json:"image_sha256"`
	Differences   []Difference `json:"differences"` // sorted by path
	// Settings holds the findings about the controllers' configs. It is nil if they were not compared.
	Settings []migration.Finding `json:"settings"`
	// OnlyInLog lists the metadata in the image that ZooKeeper cannot store.
	OnlyInLog []string `json:"only_in_log"`
}

// Equal reports whether there are no differences.
func (c *Comparison) Equal() bool {
	return len(c.Differences) == 0 && len(migration.BlockingFindings(c.Settings, false, nil)) == 0
}

// Compare compares the contents of ZooKeeper with an image, item by item. secret is the brokers' password.encoder.secret. A znode that cannot be
// parsed counts as a difference.
func Compare(tree *znode.Tree, im *image.Image, secret string) Comparison {
	wanted := convert.All(im, convert.WriteOptions{Secret: secret, Random: random})
	c := comparer{tree: tree, secret: secret, ours: map[string]string{}, theirs: map[string]string{}, found: map[string]Difference{}}
	for _, n := range wanted.Nodes {
		if !n.Gone {
			c.node(n)
		}
	}
	for _, n := range convert.Extra(tree, im, wanted.Nodes) {
		c.extra(n.Path)
	}
	for _, p := range wanted.Problems {
		if p.Severity == znode.Blocking {
			c.found[p.Path] = Difference{Path: p.Path, Kind: Unchecked, Image: p.Err.Error()}
		}
	}
	for _, p := range znode.Decode(tree).Problems {
		if errors.Is(p, znode.ErrEntityName) { // Even an empty znode can replace the values of the canonical znode.
			c.found[p.Path] = Difference{Path: p.Path, Kind: Extra, ZooKeeper: "another spelling of a user or client name: delete this znode"}
			c.theirs[p.Path] = p.Error()
		}
	}
	out := Comparison{Offset: im.At().Offset, Epoch: im.At().Epoch, Items: len(c.ours), ZooKeeperHash: hash(c.theirs),
		ImageHash: hash(c.ours), Differences: []Difference{}, OnlyInLog: []string{}}
	for path := range c.theirs {
		if _, both := c.ours[path]; !both {
			out.Items++
		}
	}
	for _, path := range slices.Sorted(maps.Keys(c.found)) {
		out.Differences = append(out.Differences, c.found[path])
	}
	for _, p := range wanted.Problems {
		out.OnlyInLog = append(out.OnlyInLog, p.Error())
	}
	return out
}

// Unmirrored lists the metadata in an image that dual write cannot store in ZooKeeper: items that have no znode representation, and znodes above the
// default size limit that ZooKeeper has not accepted. It skips passwords if secret is "".
func Unmirrored(tree *znode.Tree, im *image.Image, secret string) (out []string) {
	wanted := convert.All(im, convert.WriteOptions{Secret: secret, Random: random})
	for _, p := range wanted.Problems {
		if p.Severity == znode.Orphan || secret != "" {
			out = append(out, p.Error())
		}
	}
	for _, n := range wanted.Nodes {
		if have, _ := tree.Get(n.Path); len(n.Data) > zk.DefaultMaxNodeBytes && len(have.Data) <= zk.DefaultMaxNodeBytes {
			out = append(out,
				fmt.Sprintf("%s: ZooKeeper rejected the znode of %d bytes: raise jute.maxbuffer on the ZooKeeper servers and the brokers", n.Path, len(n.Data)))
		}
	}
	return out
}

// comparer collects the content of both sides.
type comparer struct {
	tree         *znode.Tree
	secret       string
	ours, theirs map[string]string // canonical content by path, for the image and ZooKeeper
	found        map[string]Difference
}

// node compares a znode that the image requires.
func (c *comparer) node(n convert.Node) {
	ours, shown := c.canonical(n.Path, n.Data)
	have, exists := c.tree.Get(n.Path)
	theirs, theirsShown := c.canonical(n.Path, have.Data)
	if ours != "" {
		c.ours[n.Path] = ours
	}
	if theirs != "" {
		c.theirs[n.Path] = theirs
	}
	d := Difference{Path: n.Path, Image: shown, ZooKeeper: theirsShown}
	switch {
	case ours == theirs && strings.HasPrefix(ours, unparsable):
		d.Kind = Unchecked
	case ours == theirs && have.Version >= n.Version:
		return
	case ours == theirs && exists:
		d.Kind = Behind
		d.ZooKeeper, d.Image = fmt.Sprint("version ", have.Version), fmt.Sprint("partition epoch ", n.Version)
	case theirs == "":
		d.Kind = Missing
	case ours == "":
		d.Kind = Extra
	default:
		if d.Kind = Different; d.Image == d.ZooKeeper {
			d.ZooKeeper += ", with a different secret"
		}
	}
	c.found[n.Path] = d
}

// extra records a znode that is not in the image, unless the znode is empty.
func (c *comparer) extra(path string) {
	n, _ := c.tree.Get(path)
	if theirs, shown := c.canonical(path, n.Data); theirs != "" {
		c.theirs[path] = theirs
		c.found[path] = Difference{Path: path, Kind: Extra, ZooKeeper: shown}
	}
}

// unparsable starts the canonical form of invalid data.
const unparsable = "cannot be parsed: "

// canonical returns the canonical form of data, without and with secrets redacted.
func (c *comparer) canonical(path string, data []byte) (text, shown string) {
	text, err := convert.Canonical(path, data, c.secret, false)
	if err != nil {
		text = unparsable + err.Error()
		return text, text
	}
	shown, _ = convert.Canonical(path, data, c.secret, true) // cannot fail, because the first call succeeded
	return text, shown
}

// hash returns a digest of one side's content.
func hash(items map[string]string) string {
	h := sha256.New()
	for _, path := range slices.Sorted(maps.Keys(items)) {
		io.WriteString(h, path+"\x00"+items[path]+"\x00")
	}
	return hex.EncodeToString(h.Sum(nil))
}
