package znode

// Op is the operation of a Write.
type Op int8

// The operations.
const (
	Create Op = iota + 1
	Set
	Delete
	// CreateSequential creates a znode whose path is Path followed by a sequence number that ZooKeeper assigns. It is used for change notifications.
	CreateSequential
)

// String returns the name of the operation, for tests and messages.
func (o Op) String() string {
	return [...]string{Create: "create", Set: "set", Delete: "delete", CreateSequential: "create sequential"}[o]
}

// Write is one change to one znode, conditional on the znode's known state.
type Write struct {
	Op   Op
	Path string
	Data []byte // for Create and Set
	// Version is the version that the znode must have for Set and Delete, so that concurrent changes are detected.
	Version int32
}

// Apply applies a write to the tree as ZooKeeper would, and reports whether it succeeded. Sequential znodes are not stored, because nothing reads
// them.
func (t *Tree) Apply(w Write) bool {
	n, exists := t.nodes[w.Path]
	switch w.Op {
	case Create:
		if _, ok := t.nodes[Parent(w.Path)]; exists || !ok && Parent(w.Path) != "/" {
			return false
		}
		t.Add(w.Path, Node{Data: w.Data})
	case Set:
		if !exists || n.Version != w.Version {
			return false
		}
		n.Data = w.Data
		n.Version++
		t.Add(w.Path, n)
	case Delete:
		if !exists || n.Version != w.Version || len(t.children[w.Path]) > 0 {
			return false
		}
		t.Remove(w.Path)
	}
	return true
}
