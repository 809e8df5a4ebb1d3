package convert

import (
	"strings"

	"kvorum/metadatalog/image"
	"kvorum/migration/znode"
)

// Writes returns the writes that bring tree to the desired state in nodes. Parents are created before their children, as ZooKeeper requires. Znodes
// whose data is already equivalent are skipped, and tree is not modified. If a path appears more than once, the first entry is used; All and Changed
// produce identical entries for a path.
func Writes(tree *znode.Tree, nodes []Node) []znode.Write {
	d := &differ{tree: tree, created: map[string]bool{}}
	seen := map[string]bool{}
	for _, n := range nodes {
		if !seen[n.Path] {
			seen[n.Path] = true
			d.node(n)
		}
	}
	return d.out
}

// differ collects writes.
type differ struct {
	tree    *znode.Tree
	created map[string]bool // paths that out creates
	out     []znode.Write
}

func (d *differ) node(n Node) {
	have, exists := d.tree.Get(n.Path)
	switch {
	case n.Gone && exists:
		d.out = append(d.out, znode.Write{Op: znode.Delete, Path: n.Path, Version: have.Version})
	case n.Gone:
	case !exists && !n.always && n.same != nil && n.same(nil) && n.Version == 0:
		// An entity without values does not need a new znode.
	case !exists:
		d.create(n.Path, n.Data)
		d.bumpVersion(n, 0)
	case n.same == nil:
	case !n.same(have.Data):
		if n.update != nil {
			n.Data = n.update(have.Data)
		}
		d.out = append(d.out, znode.Write{Op: znode.Set, Path: n.Path, Data: n.Data, Version: have.Version})
		d.bumpVersion(n, have.Version+1)
	default:
		d.bumpVersion(n, have.Version)
	}
}

// create creates a znode, after creating any missing parents.
func (d *differ) create(path string, data []byte) {
	if parent := znode.Parent(path); parent != "/" && !d.created[parent] {
		if _, ok := d.tree.Get(parent); !ok {
			d.create(parent, nil)
		}
	}
	d.created[path] = true
	d.out = append(d.out, znode.Write{Op: znode.Create, Path: path, Data: data})
}

// bumpVersion rewrites a znode until it reaches its minimum version. The version counts writes, and the partition epoch may have advanced by more
// than one since the last write.
func (d *differ) bumpVersion(n Node, version int32) {
	for ; version < n.Version; version++ {
		d.out = append(d.out, znode.Write{Op: znode.Set, Path: n.Path, Data: n.Data, Version: version})
	}
}

// Extra returns the znodes in tree that have no counterpart in the image: topics and their configs, quotas and users, broker configs, ACLs, tokens,
// and topic deletions that the metadata copy has already applied. Only a controller whose image is authoritative may remove them.
func Extra(tree *znode.Tree, im *image.Image, wanted []Node) []Node {
	known := map[string]bool{}
	for _, n := range wanted {
		known[n.Path] = !n.Gone
	}
	e := &extra{tree: tree, known: known}
	for _, name := range tree.Children(znode.TopicsPath) {
		if im.TopicByName(name) == nil {
			e.topic(name)
			continue
		}
		for _, id := range tree.Children(znode.PartitionsPath(name)) {
			if path := znode.PartitionsPath(name) + "/" + id; !known[path] {
				e.below(path)
				e.gone(path)
			}
		}
	}
	for _, root := range []string{znode.TopicConfigsPath, znode.TokensPath, znode.DeleteTopicsPath} {
		e.below(root)
	}
	for _, name := range tree.Children(znode.BrokerConfigsPath) {
		// A broker config znode without values has no effect, and ZooKeeper mode leaves such znodes behind.
		path := znode.BrokerConfigsPath + "/" + name
		if n, _ := tree.Get(path); !emptyConfig(n.Data) || escaped(name) {
			e.gone(path)
		}
	}
	for _, name := range tree.Children(znode.IPConfigsPath) {
		if escaped(name) {
			e.gone(znode.IPConfigsPath + "/" + name)
		}
	}
	for _, root := range []string{znode.UserConfigsPath, znode.ClientConfigsPath, znode.IPConfigsPath} {
		e.empty(root)
	}
	for _, name := range tree.Children(znode.UserConfigsPath) {
		e.empty(znode.UserClientsPath(name))
	}
	for _, root := range []string{znode.LiteralACLsPath, znode.PrefixedACLsPath} {
		for _, kind := range tree.Children(root) {
			for _, name := range tree.Children(root + "/" + kind) {
				e.all(root + "/" + kind + "/" + name)
			}
		}
	}
	return e.out
}

// escaped reports whether a znode name has an escape sequence. Brokers do not unescape broker IDs and IP addresses, and fail to start on such a znode
// even if it is empty.
func escaped(name string) bool { return strings.Contains(name, "%") }

// extra collects the znodes that are not in the image.
type extra struct {
	tree  *znode.Tree
	known map[string]bool
	out   []Node
}

func (e *extra) gone(path string) {
	if !e.known[path] {
		e.known[path] = true // prevents duplicates
		e.out = append(e.out, Node{Path: path, Gone: true})
	}
}

func (e *extra) below(root string) {
	for _, name := range e.tree.Children(root) {
		e.gone(root + "/" + name)
	}
}

// all removes a znode and its descendants, children first.
func (e *extra) all(path string) {
	for _, name := range e.tree.Children(path) {
		e.all(path + "/" + name)
	}
	e.gone(path)
}

// empty clears the values of unknown entities under root. The znodes remain because they may have children.
func (e *extra) empty(root string) {
	for _, name := range e.tree.Children(root) {
		if path := root + "/" + name; !e.known[path] {
			e.out = append(e.out, Node{Path: path, Data: znode.EncodeConfig(nil), same: sameConfig(nil)})
		}
	}
}

// topic removes all znodes of a topic, children first.
func (e *extra) topic(name string) {
	for _, id := range e.tree.Children(znode.PartitionsPath(name)) {
		path := znode.PartitionsPath(name) + "/" + id
		e.below(path)
		e.gone(path)
	}
	if _, ok := e.tree.Get(znode.PartitionsPath(name)); ok {
		e.gone(znode.PartitionsPath(name))
	}
	e.gone(znode.TopicConfigPath(name))
	e.gone(znode.TopicPath(name))
}

// WithNotices inserts after each write the change notification that informs brokers in ZooKeeper mode, so that both can be in one transaction.
// Otherwise a crash between the two would lose the notification. Topics and partitions have no notifications, because brokers learn about them from
// controller requests. Unlike Apache Kafka controllers, kvorum also writes notifications for delegation tokens. parentExists reports whether the
// parent znode of a notification exists.
func WithNotices(writes []znode.Write, parentExists func(path string) bool) []znode.Write {
	out := make([]znode.Write, 0, len(writes))
	for _, w := range writes {
		out = append(out, w)
		if n, ok := notice(w); ok && parentExists(znode.Parent(n.Path)) {
			out = append(out, n)
		}
	}
	return out
}

// notice returns the change notification for a write, if it needs one.
func notice(w znode.Write) (znode.Write, bool) {
	entity, config := strings.CutPrefix(w.Path, "/config/")
	switch {
	case w.Data == nil && w.Op == znode.Create:
		return znode.Write{}, false // a parent znode
	case config && w.Op == znode.Delete && strings.HasPrefix(entity, "topics/"):
		return znode.Write{}, false // the topic is deleted too
	case config && w.Op == znode.Create && strings.HasPrefix(entity, "topics/") && emptyConfig(w.Data):
		return znode.Write{}, false // a new topic without configs
	case config:
		return znode.Write{Op: znode.CreateSequential, Path: znode.ConfigChangePrefix, Data: znode.EncodeConfigChange(entity)}, true
	case strings.HasPrefix(w.Path, znode.TokensPath+"/"):
		return znode.Write{Op: znode.CreateSequential, Path: znode.TokenChangePrefix, Data: []byte(znode.Base(w.Path))}, true
	}
	return aclNotice(w.Path)
}

func emptyConfig(data []byte) bool { return sameConfig(nil)(data) }

// aclNotice returns the change notification for a write to an ACL znode.
func aclNotice(path string) (znode.Write, bool) {
	a := znode.ACLs{Pattern: znode.PatternPrefixed}
	rest, ok := strings.CutPrefix(path, znode.PrefixedACLsPath+"/")
	if !ok {
		a.Pattern = znode.PatternLiteral
		rest, ok = strings.CutPrefix(path, znode.LiteralACLsPath+"/")
	}
	kind, name, split := strings.Cut(rest, "/")
	t, err := znode.ParseResourceType(kind)
	if !ok || !split || err != nil {
		return znode.Write{}, false
	}
	a.Type, a.Name = t, name
	prefix, data := a.Change()
	return znode.Write{Op: znode.CreateSequential, Path: prefix, Data: data}, true
}
