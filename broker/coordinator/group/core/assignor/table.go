package assignor

import "slices"

// table emulates java.util.HashMap or HashSet where iteration order matters and entries are removed. It iterates by bucket and then by insertion
// order. See javaOrder for what is not modeled.
type table[K comparable, V any] struct {
	hash    func(K) int32
	buckets [][]entry[K, V]
	size    int
}

type entry[K comparable, V any] struct {
	key   K
	value V
}

// newTable returns a table with at least the given number of buckets. Java's default is 16.
func newTable[K comparable, V any](hash func(K) int32, buckets int) *table[K, V] {
	n := 1
	for n < buckets {
		n *= 2
	}
	return &table[K, V]{hash: hash, buckets: make([][]entry[K, V], n)}
}

// bucketsFor returns the initial capacity that AssignorHelpers.newHashMap requests.
func bucketsFor(keys int) int { return int(float32(keys+1)/0.75 + 1) }

func (t *table[K, V]) bucket(key K) *[]entry[K, V] {
	h := uint32(t.hash(key))
	return &t.buckets[int(h^h>>16)&(len(t.buckets)-1)]
}

func (t *table[K, V]) get(key K) (value V, ok bool) {
	for _, e := range *t.bucket(key) {
		if e.key == key {
			return e.value, true
		}
	}
	return value, false
}

// add inserts a key that is not yet in the table.
func (t *table[K, V]) add(key K, value V) {
	b := t.bucket(key)
	*b = append(*b, entry[K, V]{key, value})
	t.size++
	t.grow()
}

// compute emulates Java's computeIfAbsent, which inserts a key at the front of its bucket and defers resizing until the next call.
func (t *table[K, V]) compute(key K, value func() V) V {
	t.grow()
	if v, ok := t.get(key); ok {
		return v
	}
	b, v := t.bucket(key), value()
	*b = slices.Insert(*b, 0, entry[K, V]{key, v})
	t.size++
	return v
}

func (t *table[K, V]) grow() {
	if t.size <= len(t.buckets)*3/4 {
		return
	}
	old := t.buckets
	t.buckets = make([][]entry[K, V], 2*len(old))
	for _, b := range old {
		for _, e := range b {
			to := t.bucket(e.key)
			*to = append(*to, e)
		}
	}
}

func (t *table[K, V]) remove(key K) {
	b := t.bucket(key)
	n := len(*b)
	*b = slices.DeleteFunc(*b, func(e entry[K, V]) bool { return e.key == key })
	t.size -= n - len(*b)
}

// entries returns all entries in iteration order.
func (t *table[K, V]) entries() []entry[K, V] { return slices.Concat(t.buckets...) }
