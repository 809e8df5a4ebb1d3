package reader

import (
	"errors"
	"testing"

	"kvorum/broker/remote/core"
	"kvorum/broker/remote/object"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
)

func TestVerifyFindsCorruptionWithinAnObject(t *testing.T) {
	t.Parallel()
	for _, checksums := range []bool{true, false} { // Aiven's plugin stores none.
		f := newFixture(t)
		f.fill(1, 100, 1000)
		f.upload(object.Options{ChunkSize: 4000})
		if !checksums {
			f.dropChecksums(0)
		}
		restore := f.edit(0, object.LogObject, func(data []byte) []byte {
			copy(data[len(data)/2+200:], "XXXXXXXX")
			return data
		})
		r, stop := f.start(Config{CacheBytes: 1 << 20})
		s, confirmed := f.segments[0], func() bool { return true }
		verify := func(from, end kafka.Offset) (downloaded int, err error) {
			pace := func(bytes int) error { downloaded += bytes; return nil }
			err = r.Verify(t.Context(), testPartition, core.Extent{Segment: s, From: from, End: end}, pace, confirmed)
			return downloaded, err
		}
		for _, intact := range [][2]kafka.Offset{{0, 30}, {70, 100}} {
			if downloaded, err := verify(intact[0], intact[1]); err != nil || downloaded < 30_000 || downloaded > int(s.Size)/2 {
				t.Errorf("offsets %v: downloaded %d of %d bytes: %v", intact, downloaded, s.Size, err)
			}
		}
		if _, err := verify(45, 55); !errors.Is(err, object.ErrCorrupt) {
			t.Errorf("got %v for the corrupt records", err)
		}
		check(r.Check(t.Context(), testPartition, s, confirmed))
		if found := r.Problems(); !r.Defective(testPartition)[s.ID] || len(found) != 1 || found[0].Kind != problem.RemoteObjectCorrupt {
			t.Errorf("a check without the records must not end the defect: %+v", found)
		}
		restore()
		if r.recheck(t.Context()); len(r.Problems()) > 0 {
			t.Errorf("the repaired object is still reported: %+v", r.Problems())
		}
		stop()
	}
}
