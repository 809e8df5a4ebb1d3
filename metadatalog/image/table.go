package image

import (
	"iter"
	"maps"
	"slices"
)

// table is an ordered map from keys to immutable values. An Image's tables are never modified. A Delta modifies its own copy (see edit), which
// shares each node with the original until that node is written. A change therefore copies only the nodes that it touches, and any number of
// deltas may start from the same image concurrently.
//
// It is an interface because many packages have Image in their types, and Go would otherwise instantiate the generic type in each of them, once per
// kind of table.
type table[K, V any] interface {
	// get returns the value for key, or the zero value if there is none.
	get(key K) V
	len() int
	// all iterates over the values by ascending key.
	all() iter.Seq[V]
	// from iterates over the values by ascending key, starting with the first key that is at least key.
	from(key K) iter.Seq[V]
	// zip iterates over this table and other together, by ascending key. It yields each table's value, or the zero value if a table lacks the key.
	zip(other table[K, V]) iter.Seq2[V, V]
	// edit returns a writable copy of the table, for use by one goroutine.
	edit() table[K, V]
	set(key K, value V)
	delete(key K)
	compare(a, b K) int
}

// tree implements table as a B-tree. An image has nine tables, and with a general-purpose B-tree library this package took four times as long to
// compile. V should be a pointer, because all pointer instantiations share their code.
type tree[K, V any] struct {
	order func(a, b K) int
	owner *owner // owner of the nodes that may be modified
	root  *node[K, V]
	count int
}

// node is either a leaf or has one more child than it has entries. Keys are stored next to the values, so that a search does not follow pointers.
type node[K, V any] struct {
	owner    *owner
	entries  []entry[K, V]
	children []*node[K, V]
}

type entry[K, V any] struct {
	key   K
	value V
}

// Every node except the root has between minEntries and maxEntries entries. A change copies the nodes on one path, so small nodes keep changes cheap:
// a path in a table of 100,000 entries is 2 KiB.
const (
	minEntries = 3
	maxEntries = 7
)

//go:noinline
func newTable[K, V any](order func(a, b K) int) table[K, V] {
	return &tree[K, V]{order: order, root: new(node[K, V])}
}

func (t *tree[K, V]) len() int { return t.count }

func (t *tree[K, V]) compare(a, b K) int { return t.order(a, b) }

// find returns the index of key in n. If key is absent, it returns the insertion index, which is also the index of the child to search.
func (t *tree[K, V]) find(n *node[K, V], key K) (int, bool) {
	low, high := 0, len(n.entries)
	for low < high {
		middle := (low + high) / 2
		switch c := t.order(key, n.entries[middle].key); {
		case c == 0:
			return middle, true
		case c < 0:
			high = middle
		default:
			low = middle + 1
		}
	}
	return low, false
}

func (t *tree[K, V]) get(key K) (value V) {
	for n := t.root; ; {
		i, found := t.find(n, key)
		switch {
		case found:
			return n.entries[i].value
		case n.children == nil:
			return value
		}
		n = n.children[i]
	}
}

func (t *tree[K, V]) edit() table[K, V] {
	own := *t
	own.owner = new(owner)
	return &own
}

// own returns n if it is writable, and otherwise a writable copy.
func (t *tree[K, V]) own(n *node[K, V]) *node[K, V] {
	if n.owner == t.owner {
		return n
	}
	return &node[K, V]{t.owner, slices.Clone(n.entries), slices.Clone(n.children)}
}

// child makes child i of the writable node n writable, and returns it.
func (t *tree[K, V]) child(n *node[K, V], i int) *node[K, V] {
	n.children[i] = t.own(n.children[i])
	return n.children[i]
}

func (t *tree[K, V]) set(key K, value V) {
	t.root = t.own(t.root)
	t.put(t.root, entry[K, V]{key, value})
	if len(t.root.entries) > maxEntries {
		t.root = &node[K, V]{owner: t.owner, children: []*node[K, V]{t.root}}
		t.split(t.root, 0)
	}
}

// put inserts an entry into the subtree of n, which may be left with one entry too many.
func (t *tree[K, V]) put(n *node[K, V], e entry[K, V]) {
	i, found := t.find(n, e.key)
	switch {
	case found:
		n.entries[i] = e
	case n.children == nil:
		n.entries = slices.Insert(n.entries, i, e)
		t.count++
	default:
		c := t.child(n, i)
		t.put(c, e)
		if len(c.entries) > maxEntries {
			t.split(n, i)
		}
	}
}

// split splits child i of n in two and moves its middle entry up. Both halves get new arrays. With a shared array, one half would keep alive entries
// that later tables have replaced in the other.
func (t *tree[K, V]) split(n *node[K, V], i int) {
	left := n.children[i]
	middle := len(left.entries) / 2
	up := left.entries[middle]
	right := &node[K, V]{owner: t.owner, entries: slices.Clone(left.entries[middle+1:])}
	left.entries = slices.Clone(left.entries[:middle])
	if left.children != nil {
		right.children = slices.Clone(left.children[middle+1:])
		left.children = slices.Clone(left.children[:middle+1])
	}
	n.entries = slices.Insert(n.entries, i, up)
	n.children = slices.Insert(n.children, i+1, right)
}

func (t *tree[K, V]) delete(key K) {
	t.root = t.own(t.root)
	t.remove(t.root, key)
	if len(t.root.entries) == 0 && t.root.children != nil {
		t.root = t.root.children[0]
	}
}

// remove deletes a key from the subtree of n, which may be left with one entry too few.
func (t *tree[K, V]) remove(n *node[K, V], key K) {
	i, found := t.find(n, key)
	switch {
	case n.children != nil && found:
		n.entries[i] = t.removeLast(t.child(n, i))
		t.rebalance(n, i)
	case n.children != nil:
		t.remove(t.child(n, i), key)
		t.rebalance(n, i)
	case found:
		n.entries = slices.Delete(n.entries, i, i+1)
		t.count--
	}
}

// removeLast removes and returns the greatest entry in the subtree of n.
func (t *tree[K, V]) removeLast(n *node[K, V]) entry[K, V] {
	last := len(n.entries) - 1
	if n.children != nil {
		e := t.removeLast(t.child(n, last+1))
		t.rebalance(n, last+1)
		return e
	}
	e := n.entries[last]
	n.entries = slices.Delete(n.entries, last, last+1)
	t.count--
	return e
}

// rebalance merges an underfull child with its neighbor, and splits the result if it is too large for one node.
func (t *tree[K, V]) rebalance(n *node[K, V], i int) {
	if len(n.children[i].entries) >= minEntries {
		return
	}
	i = min(i, len(n.entries)-1)
	left, right := t.child(n, i), n.children[i+1]
	left.entries = append(append(left.entries, n.entries[i]), right.entries...)
	left.children = append(left.children, right.children...)
	n.entries = slices.Delete(n.entries, i, i+1)
	n.children = slices.Delete(n.children, i+1, i+2)
	if len(left.entries) > maxEntries {
		t.split(n, i)
	}
}

func (t *tree[K, V]) all() iter.Seq[V] {
	return func(yield func(V) bool) {
		c := t.begin()
		c.rest(yield)
	}
}

func (t *tree[K, V]) from(key K) iter.Seq[V] {
	return func(yield func(V) bool) {
		c := t.seek(key)
		c.rest(yield)
	}
}

func (t *tree[K, V]) zip(other table[K, V]) iter.Seq2[V, V] {
	return func(yield func(V, V) bool) {
		c, d := t.begin(), other.(*tree[K, V]).begin()
		a, b := c.next(), d.next()
		for a != nil || b != nil {
			var first, second V
			takeA := a != nil && (b == nil || t.order(a.key, b.key) <= 0)
			takeB := b != nil && (a == nil || t.order(b.key, a.key) <= 0)
			if takeA {
				first, a = a.value, c.next()
			}
			if takeB {
				second, b = b.value, d.next()
			}
			if !yield(first, second) {
				return
			}
		}
	}
}

// cursor iterates over a table by ascending key. Its path leads from the root to the next entry. A table too deep for the path would not fit in
// memory.
type cursor[K, V any] struct {
	path  [16]pathStep[K, V]
	depth int
}

// pathStep is the position of an entry in a node, or the end of the node.
type pathStep[K, V any] struct {
	node *node[K, V]
	at   int
}

func (c *cursor[K, V]) push(n *node[K, V], at int) {
	c.path[c.depth] = pathStep[K, V]{n, at}
	c.depth++
}

// enter descends to the first entry in the subtree of n.
func (c *cursor[K, V]) enter(n *node[K, V]) {
	for ; n.children != nil; n = n.children[0] {
		c.push(n, 0)
	}
	c.push(n, 0)
}

func (t *tree[K, V]) begin() (c cursor[K, V]) {
	c.enter(t.root)
	return c
}

// seek returns a cursor at the first entry whose key is at least key.
func (t *tree[K, V]) seek(key K) (c cursor[K, V]) {
	for n := t.root; ; {
		i, found := t.find(n, key)
		c.push(n, i)
		if found || n.children == nil {
			return c
		}
		n = n.children[i]
	}
}

// next returns the next entry, or nil at the end.
func (c *cursor[K, V]) next() *entry[K, V] {
	for c.depth > 0 {
		p := &c.path[c.depth-1]
		if p.at < len(p.node.entries) {
			e := &p.node.entries[p.at]
			p.at++
			if p.node.children != nil {
				c.enter(p.node.children[p.at])
			}
			return e
		}
		c.depth--
	}
	return nil
}

func (c *cursor[K, V]) rest(yield func(V) bool) {
	for e := c.next(); e != nil && yield(e.value); e = c.next() {
	}
}

// deltaTable is one table of a Delta. It is the base's table until the first change, and the delta's own copy afterward.
type deltaTable[K comparable, V any] struct {
	now     table[K, V]
	touched map[K]struct{} // nil until the first change
}

func (p *deltaTable[K, V]) touch(key K) {
	if p.touched == nil {
		p.touched = make(map[K]struct{}, 1)
		p.now = p.now.edit()
	}
	p.touched[key] = struct{}{}
}

func (p *deltaTable[K, V]) get(key K) V { return p.now.get(key) }

func (p *deltaTable[K, V]) set(key K, value V) {
	p.touch(key)
	p.now.set(key, value)
}

func (p *deltaTable[K, V]) delete(key K) {
	p.touch(key)
	p.now.delete(key)
}

// sorted returns keys in the table's order.
func sorted[K comparable, V any](t table[K, V], keys map[K]struct{}) []K {
	return slices.SortedFunc(maps.Keys(keys), t.compare)
}
