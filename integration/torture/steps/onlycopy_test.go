//go:build linux

package steps

import (
	"os"
	"testing"
	"testing/fstest"

	"kvorum/admin/health"
	"kvorum/integration/torture/site"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

func TestRecordsAreGivenUpOnlyWithoutAnotherCopy(t *testing.T) {
	broker := func(id int32, base kafka.Offset) *site.Node {
		n := &site.Node{ID: id, Dir: t.TempDir()}
		if err := os.CopyFS(n.Dir, fstest.MapFS{"data/events-0/0.log": {Data: batch.AppendData(nil, base, 0, 0, [][]byte{{1}, {2}})}}); err != nil {
			t.Fatal(err)
		}
		n.Damaged.Store(true)
		return n
	}
	f := health.Finding{
		Kind: "records-unrecoverable", Partitions: []string{"events-0"}, ReportedBy: []int32{1},
		Problem: "partition events-0 is corrupt: no intact copy of offsets 4-5, 8-9 exists",
	}
	for base, want := range map[kafka.Offset]bool{2: true, 4: false, 6: true, 8: false} {
		if got := lostOnlyCopy(f, []*site.Node{broker(1, 4), broker(2, base)}); got != want {
			t.Errorf("got %t while another broker has the batch at offset %d", got, base)
		}
	}
}
