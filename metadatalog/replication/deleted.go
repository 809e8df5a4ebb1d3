package replication

import (
	"cmp"
	"slices"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/statetable"
)

// MaxSuspended limits the deleted topics whose raise can be resumed. The controller does not know how long the brokers retain a deleted topic, so it keeps
// the entries of the latest deletions.
const MaxSuspended = 1000

// suspension is the entry of a topic that awaited a raise when it was deleted.
type suspension struct {
	// Offset is the metadata offset before the deletion.
	Offset kafka.Offset `json:"offset"`
}

var suspended = statetable.New[kafka.TopicID, suspension]("replication.suspended", kafka.TopicID.String, kafka.ParseUUID)

// SuspendRaises returns the records that accompany the deletion of topics. They end the raises of the topics in a way that ResumeRaise can undo.
func SuspendRaises(im *image.Image, deleted ...kafka.TopicID) (records []record.Message) {
	added := 0
	for _, id := range deleted {
		ending := EndRaise(im, id)
		records = append(records, ending...)
		if len(ending) > 0 && added < MaxSuspended {
			records = append(records, suspended.Put(id, suspension{im.At().Offset}))
			added++
		}
	}
	stored := im.Config(suspended.Resource())
	if added == 0 || stored == nil || stored.Len()+added <= MaxSuspended {
		return records
	}
	contents, _ := suspended.Read(im, statetable.Contents[kafka.TopicID, suspension]{})
	entries := slices.SortedStableFunc(slices.Values(contents.Entries), func(a, b statetable.Entry[kafka.TopicID, suspension]) int {
		return cmp.Compare(a.Value.Offset, b.Value.Offset)
	})
	var evicted []record.Message
	for _, e := range entries[:max(0, len(entries)+added-MaxSuspended)] {
		evicted = append(evicted, suspended.Delete(e.Key))
	}
	return append(evicted, records...)
}

// ResumeRaise returns the records that accompany the restore of a deleted topic. There are none if the topic did not await a raise.
func ResumeRaise(im *image.Image, id kafka.TopicID, name string) []record.Message {
	if !suspended.Has(im, id) {
		return nil
	}
	return []record.Message{suspended.Delete(id), AwaitRaise(id, name)}
}
