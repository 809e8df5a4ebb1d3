package restore

import (
	"fmt"
	"strings"
	"testing"

	"kvorum/broker/remote/backup/format"
	"kvorum/broker/remote/bucket"
	"kvorum/broker/remote/core"
	"kvorum/broker/remote/object"
	"kvorum/broker/remote/restore/plan"
	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

// emptyManifest is the manifest that Aiven's plugin writes for an empty segment. It needs the sizes of two indexes, the topic ID and the segment ID.
const emptyManifest = `{"version":"1","compression":false,
"chunkIndex":{"type":"fixed","originalChunkSize":4096,"originalFileSize":0,"transformedChunkSize":4096,"finalTransformedChunkSize":0},
"segmentIndexes":{"offset":{"position":0,"size":0},"timestamp":{"position":0,"size":0},"producerSnapshot":{"position":0,"size":%[1]d},
"leaderEpoch":{"position":%[1]d,"size":%[2]d},"transaction":null},
"remoteLogSegmentMetadata":{"remoteLogSegmentId":{"topicIdPartition":{"topicId":"%[3]s","topicPartition":{"topic":"events","partition":0}},"id":"%[4]s"},
"startOffset":0,"endOffset":9,"maxTimestampMs":1000,"brokerId":1,"eventTimestampMs":2000,"segmentLeaderEpochs":{"0":0}}}`

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TestEmptySegmentOfApacheKafka restores a segment that compaction has emptied, and then restores the restored cluster. The plugin's file system backend
// writes an empty log object for such a segment, and its S3 backend writes none.
func TestEmptySegmentOfApacheKafka(t *testing.T) {
	events := core.Partition{TopicPartition: kafka.TopicPartition{Topic: "events"}, TopicID: kafka.TopicID{1, 1}}
	name := object.Name{Partition: events, ID: core.SegmentID{1}}
	im, err := image.Fold(image.Empty(), 0, 1, 0, []record.Message{
		{Record: &record.TopicRecord{Name: events.Topic, TopicID: events.TopicID}},
		{Record: &record.PartitionRecord{TopicID: events.TopicID, Leader: 1, Replicas: []kafka.BrokerID{1}, ISR: []kafka.BrokerID{1}}},
		{Record: &record.ConfigRecord{ResourceType: int8(image.ResourceTopic), ResourceName: events.Topic, Name: "remote.storage.enable", Value: new("true")}},
	})
	check(t, err)
	snapshot, epochs := string(producer.AppendSnapshot(nil, nil)), "0\n1\n0 0\n"
	for _, withLogObject := range []bool{true, false} {
		store, err := bucket.OpenDirectory(t.TempDir())
		check(t, err)
		objects := map[object.Kind]string{
			object.IndexesObject:  snapshot + epochs,
			object.ManifestObject: fmt.Sprintf(emptyManifest, len(snapshot), len(epochs), events.TopicID, kafka.UUID(name.ID)),
		}
		if withLogObject {
			objects[object.LogObject] = ""
		}
		for kind, content := range objects {
			check(t, store.Put(t.Context(), name.Location("first/").Key(kind), strings.NewReader(content), int64(len(content))))
		}
		newSurvey := func(prefix string) *survey {
			v := (&Source{Store: store, Prefix: prefix}).newSurvey(plan.Cluster{ID: "cluster", Prefix: prefix})
			v.Image, v.Metadata = im, new(format.Metadata)
			return v
		}

		first := newSurvey("first/")
		check(t, first.readSegments(t.Context(), nil))
		tip := plan.SegmentOf(first.Tiered[keyOf(events)].Tip)
		if tip.ID != name.ID {
			t.Fatalf("with log object %t: the first restore lacks the segment, and skips %v", withLogObject, first.Skipped)
		}

		for size, want := range []int{1, 0} { // A segment that is not empty needs its records.
			second := &historyReader{survey: newSurvey("second/"), id: events, listed: map[object.Location]*listedSegment{}}
			tip.Size = int32(size)
			restored := plan.Partition{Segments: [][]byte{plan.CatalogRecords(events, tip)[0].Append(nil)}}
			check(t, second.read(t.Context(), []string{"first/"}, &restored))
			if got := len(second.Segments); got != want {
				t.Errorf("with log object %t and size %d: the second restore has %d segments, want %d", withLogObject, size, got, want)
			}
		}
	}
}
