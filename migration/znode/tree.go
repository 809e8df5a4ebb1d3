package znode

import "slices"

// Node is the data and metadata of one znode.
type Node struct {
	Data []byte
	// Version is the number of times that the data has been set (dataVersion in the znode's stat).
	Version int32
	// Ephemeral is true if the znode is deleted when its owner's session ends.
	Ephemeral bool
	// CreatedMs is the creation time in Unix milliseconds according to ZooKeeper's clock, or 0 if it is unknown.
	CreatedMs int64
	// CreatedZxid and ModifiedZxid identify the transactions that created the znode and last set its data. They order the writes to different znodes.
	CreatedZxid, ModifiedZxid int64
}

// Tree holds a cluster's znodes by path, as read by migration/zk. It contains the znodes that Decode uses, not necessarily every znode in ZooKeeper.
type Tree struct {
	nodes    map[string]Node
	children map[string][]string // child names, in insertion order
}

// NewTree returns an empty tree.
func NewTree() *Tree {
	return &Tree{nodes: map[string]Node{}, children: map[string][]string{}}
}

// Add adds or replaces a znode. It retains n.Data without copying it.
func (t *Tree) Add(path string, n Node) {
	if _, ok := t.nodes[path]; !ok && path != "/" {
		t.children[Parent(path)] = append(t.children[Parent(path)], Base(path))
	}
	t.nodes[path] = n
}

// Remove removes a znode, which must have no children.
func (t *Tree) Remove(path string) {
	if _, ok := t.nodes[path]; !ok {
		return
	}
	delete(t.nodes, path)
	parent := Parent(path)
	t.children[parent] = slices.DeleteFunc(t.children[parent], func(name string) bool { return name == Base(path) })
}

// Get returns the znode at path and whether it exists.
func (t *Tree) Get(path string) (Node, bool) {
	n, ok := t.nodes[path]
	return n, ok
}

// Children returns the names of the direct children of path. They are sorted so that equal trees are decoded in the same order.
func (t *Tree) Children(path string) []string { return slices.Sorted(slices.Values(t.children[path])) }

// Len returns the number of znodes.
func (t *Tree) Len() int { return len(t.nodes) }

// Paths returns the paths of all znodes in ascending order.
func (t *Tree) Paths() []string { return sortedKeys(t.nodes) }
