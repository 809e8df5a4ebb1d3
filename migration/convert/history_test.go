package convert

import (
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/historyid"
	"kvorum/metadatalog/image"
)

func TestHistoryIDIsNotLostInZooKeeper(t *testing.T) {
	im, err := historyid.History{ID: kafka.UUID{1}}.AddTo(image.Empty())
	if err != nil {
		t.Fatal(err)
	}
	if lost := Unstorable(im); len(lost) > 0 {
		t.Errorf("a restore to ZooKeeper would report %v", lost)
	}
}
