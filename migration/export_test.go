package migration_test

import (
	"bytes"
	"testing"

	"kvorum/migration/export"
	"kvorum/migration/znode"
)

// FuzzRead checks that any input produces an error or a tree, and that a tree survives a round trip.
func FuzzRead(f *testing.F) {
	tree := znode.NewTree()
	tree.Add("/brokers", znode.Node{})
	tree.Add("/brokers/topics", znode.Node{Data: []byte("{}"), Version: 3})
	tree.Add("/brokers/ids/1", znode.Node{Data: []byte("\xff\x00"), Ephemeral: true})
	e := &export.Export{ClusterID: "abc", Offset: 7, OffsetAfter: 9}
	var complete bytes.Buffer
	if err := e.Write(&complete, tree); err != nil {
		f.Fatal(err)
	}
	if got, read, err := export.Read(bytes.NewReader(complete.Bytes())); err != nil || got.OffsetAfter != 9 || got.ClusterID != "abc" || read.Len() != 3 {
		f.Fatalf("round trip: got %+v, %v", got, err)
	}
	f.Add(complete.Bytes())
	f.Add(complete.Bytes()[:complete.Len()-5])
	f.Add(bytes.Replace(complete.Bytes(), []byte("/brokers/topics"), []byte("/brokers"), 1))
	f.Add([]byte(`{"format":"kvorum-zookeeper-export-1"}` + "\n" + `{"path":"x"}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		got, read, err := export.Read(bytes.NewReader(text))
		if err != nil {
			return
		}
		if got.Nodes != read.Len() {
			t.Errorf("got export %+v for a tree of %d znodes", got, read.Len())
		}
		var again bytes.Buffer
		if err := (&export.Export{ClusterID: got.ClusterID, Offset: got.Offset, OffsetAfter: got.OffsetAfter}).Write(&again, read); err != nil {
			t.Fatal(err)
		}
		if second, tree, err := export.Read(&again); err != nil || second.OffsetAfter != got.OffsetAfter || tree.Len() != read.Len() {
			t.Errorf("second round trip: got %+v, %v", second, err)
		}
	})
}
