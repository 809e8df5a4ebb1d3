package records

import (
	"cmp"
	"container/heap"
	"math"
	"math/bits"
	"slices"

	"github.com/zeebo/xxh3"
)

// This file has the sketches that summarize a stream of any length in a few MiB.

// maxDistinctHashes is the number of hashes that the distinct-value sketch keeps. Counts below it are exact. Above it, the standard error is 1/256 (the
// k-th smallest of n uniform values is near k/n).
const maxDistinctHashes = 1 << 16

// distinct estimates the number of distinct values from the smallest of their hashes (k minimum values).
type distinct struct {
	kept     map[uint64]struct{}
	smallest hashHeap // max-heap
}

type hashHeap []uint64

func (h hashHeap) Len() int           { return len(h) }
func (h hashHeap) Less(i, j int) bool { return h[i] > h[j] }
func (h hashHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *hashHeap) Push(x any)        { *h = append(*h, x.(uint64)) }
func (h *hashHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}

func (d *distinct) add(hash uint64) {
	if len(d.smallest) == maxDistinctHashes && hash >= d.smallest[0] {
		return
	}
	if _, exists := d.kept[hash]; exists {
		return
	}
	if d.kept == nil {
		d.kept = map[uint64]struct{}{}
	}
	d.kept[hash] = struct{}{}
	if len(d.smallest) < maxDistinctHashes {
		heap.Push(&d.smallest, hash)
		return
	}
	delete(d.kept, d.smallest[0])
	d.smallest[0] = hash
	heap.Fix(&d.smallest, 0)
}

// count returns the number of distinct values and whether that number is exact.
func (d *distinct) count() (n int64, exact bool) {
	if len(d.smallest) < maxDistinctHashes {
		return int64(len(d.smallest)), true
	}
	return int64((maxDistinctHashes - 1) / (float64(d.smallest[0]) / math.MaxUint64)), false
}

// maxTrackedKeys is the number of keys that are tracked. A key with more than 1/1,024 of the records is never missed.
const maxTrackedKeys = 1024

// maxKeyBytes is the maximum stored length of a key, in bytes.
const maxKeyBytes = 128

// topKeys finds the most frequent keys (Space-Saving: Metwally, Agrawal and El Abbadi, 2005).
type topKeys struct {
	byHash map[uint64]*heavyKey
	least  heavyHeap
}

// heavyKey is a tracked key. Its true count is between records-over and records.
type heavyKey struct {
	hash          uint64
	key           []byte
	records, over int64
	at            int // index in the heap
}

type heavyHeap []*heavyKey

func (h heavyHeap) Len() int           { return len(h) }
func (h heavyHeap) Less(i, j int) bool { return h[i].records < h[j].records }
func (h heavyHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i]; h[i].at, h[j].at = i, j }
func (h *heavyHeap) Push(x any)        { k := x.(*heavyKey); k.at = len(*h); *h = append(*h, k) }
func (h *heavyHeap) Pop() any          { panic("admin: heavyHeap does not support Pop") }

func (h *topKeys) add(key []byte) uint64 {
	hash := xxh3.Hash(key)
	if k := h.byHash[hash]; k != nil {
		k.records++
		heap.Fix(&h.least, k.at)
		return hash
	}
	shown := key[:min(len(key), maxKeyBytes)]
	if len(h.least) < maxTrackedKeys {
		if h.byHash == nil {
			h.byHash = map[uint64]*heavyKey{}
		}
		k := &heavyKey{hash: hash, key: slices.Clone(shown), records: 1}
		h.byHash[hash] = k
		heap.Push(&h.least, k)
		return hash
	}
	k := h.least[0]
	delete(h.byHash, k.hash)
	h.byHash[hash] = k
	k.hash, k.key, k.over = hash, append(k.key[:0], shown...), k.records
	k.records++
	heap.Fix(&h.least, 0)
	return hash
}

// top returns up to n of the most frequent keys. It omits keys whose possible overcount exceeds half of their count.
func (h *topKeys) top(n int) []*heavyKey {
	all := slices.DeleteFunc(slices.Clone(h.least), func(k *heavyKey) bool { return k.records < 2*k.over })
	slices.SortFunc(all, func(a, b *heavyKey) int {
		return cmp.Or(cmp.Compare(b.records-b.over, a.records-a.over), slices.Compare(a.key, b.key))
	})
	return all[:min(len(all), n)]
}

// sizes is a histogram with eight buckets per power of two.
type sizes struct {
	n, sum, largest int64
	buckets         [64 * 8]int64
}

func (s *sizes) add(size int64) {
	s.n++
	s.sum += size
	s.largest = max(s.largest, size)
	s.buckets[sizeBucket(size)]++
}

// sizeBucket returns the bucket of a size. The low bits of the index are the three bits after the leading one. Sizes below 16 are exact.
func sizeBucket(size int64) int {
	if size < 16 {
		return int(size)
	}
	high := bits.Len64(uint64(size)) - 4
	return high<<3 + int(size>>high)
}

// bucketEnd returns the largest size in a bucket.
func bucketEnd(b int) int64 {
	if b < 16 {
		return int64(b)
	}
	high := b>>3 - 1
	return (int64(b-high<<3)+1)<<high - 1
}

// below returns the quantile for a share between 0 and 1. It overestimates by at most 13%.
func (s *sizes) below(share float64) int64 {
	left := int64(math.Ceil(share * float64(s.n)))
	for b, n := range s.buckets {
		if left -= n; left <= 0 && s.n > 0 {
			return min(bucketEnd(b), s.largest)
		}
	}
	return 0
}
