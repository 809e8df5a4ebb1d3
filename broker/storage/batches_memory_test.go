package storage

import (
	"bytes"
	"slices"
	"testing"
)

// Share groups divide a remote read in the same way as a local one.
func TestMemorySliceHasTheBatchesOfTheFile(t *testing.T) {
	x := newTiered(t)
	onDisk, err := x.Read(10, 1<<20, x.LogEnd(), true)
	x.must(err)
	defer onDisk.Release()
	content := func(s Slice) []byte {
		data, err := s.AppendTo(nil)
		x.must(err)
		return data
	}
	inMemory := MemorySlice(content(onDisk))
	want, wantErr := onDisk.Batches(onDisk.Base + 3)
	got, err := inMemory.Batches(onDisk.Base + 3)
	if err != nil || wantErr != nil || len(want) < 2 || !slices.Equal(got, want) {
		t.Fatalf("got %+v (%v), want %+v (%v)", got, err, want, wantErr)
	}
	part, wantPart := inMemory.Between(got[1], got[1]), onDisk.Between(want[1], want[1])
	if part.Base != wantPart.Base || !bytes.Equal(content(part), content(wantPart)) {
		t.Errorf("got %d bytes at offset %d, want %d bytes at offset %d", part.Len(), part.Base, wantPart.Len(), wantPart.Base)
	}
}
