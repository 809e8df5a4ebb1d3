package topic

import (
	"slices"
	"testing"

	"kvorum/admin/undelete"
)

func TestDeletedRowCountsOnePartition(t *testing.T) {
	var deleted undelete.DeletedTopic
	deleted.Incomplete = slices.Grow(deleted.Incomplete, 1)[:1]
	if row := deletedRow(&deleted); row[len(row)-1] != "records may be missing in 1 partition" {
		t.Errorf("got the row %q", row)
	}
}
