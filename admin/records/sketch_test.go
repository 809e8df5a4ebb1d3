package records

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/zeebo/xxh3"
)

// TestDistinct checks that the count is exact while all hashes are kept, and within 2% after that.
func TestDistinct(t *testing.T) {
	var d distinct
	var b [8]byte
	for n := int64(1); n <= 300_000; n++ {
		binary.BigEndian.PutUint64(b[:], uint64(n))
		d.add(xxh3.Hash(b[:]))
		d.add(xxh3.Hash(b[:]))
		switch got, exact := d.count(); {
		case exact != (n < maxDistinctHashes), exact && got != n, math.Abs(float64(got-n)) > 0.02*float64(n):
			t.Fatalf("%d values are counted as %d, exact %v", n, got, exact)
		}
	}
}

// TestTopKeys checks that the bounds of each key contain its true count, and that no frequent key is missed.
func TestTopKeys(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var h topKeys
	truth := map[string]int64{}
	for i := range 200_000 {
		key := fmt.Sprint("rare-", random.IntN(100_000))
		if i%10 == 0 {
			key = fmt.Sprint("often-", i/10%4)
		}
		truth[key]++
		h.add([]byte(key))
	}
	for _, k := range h.least {
		if n := truth[string(k.key)]; n > k.records || n < k.records-k.over {
			t.Fatalf("%s has %d records, outside the reported range of %d to %d", k.key, n, k.records-k.over, k.records)
		}
	}
	var top []string
	for _, k := range h.top(10) {
		top = append(top, string(k.key))
	}
	slices.Sort(top)
	if want := []string{"often-0", "often-1", "often-2", "often-3"}; !slices.Equal(top, want) {
		t.Errorf("got top keys %q, want %q", top, want)
	}
}

// TestSizes checks that the upper bound of a size's bucket exceeds the size by at most an eighth.
func TestSizes(t *testing.T) {
	for size := int64(0); size < 1<<62; size += 1 + size/100 {
		end := bucketEnd(sizeBucket(size))
		if end < size || float64(end-size) > 0.125*float64(size) || size > 0 && sizeBucket(size) < sizeBucket(size-1) {
			t.Fatalf("%d is in bucket %d, which ends at %d", size, sizeBucket(size), end)
		}
	}
	var s sizes
	for n := range int64(1000) {
		s.add(n)
	}
	if median, maximum := s.below(0.5), s.below(1); median < 499 || median > 563 || maximum != 999 {
		t.Errorf("got median %d and maximum %d", median, maximum)
	}
}
