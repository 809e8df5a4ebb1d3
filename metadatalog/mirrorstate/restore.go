package mirrorstate

import (
	"encoding/json"

	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/statetable"
	"kvorum/protocol/mirror"
)

// ResourceOf returns the resource that a config record changes.
func ResourceOf(r *record.ConfigRecord) image.Resource {
	return image.Resource{Type: image.ResourceType(r.ResourceType), Name: r.ResourceName}
}

func isRunning(m mirror.Mirror) bool { return !m.Paused && !m.Ended }

// Running returns the sorted names of the mirrors whose entries Paused changes.
func Running(im *image.Image) (names []string) {
	stored, _ := Mirrors.Read(im, statetable.Contents[string, mirror.Mirror]{})
	for _, e := range stored.Entries {
		if isRunning(e.Value) {
			names = append(names, e.Key)
		}
	}
	return names
}

// Paused returns the record that pauses the running mirror that r stores. It returns any other record unchanged. A cluster that starts from outdated
// metadata must not fetch until an operator resumes it, because the mirror may have been promoted since, and the two clusters may have swapped roles.
func Paused(r *record.ConfigRecord) record.Record {
	var m mirror.Mirror
	if ResourceOf(r) != Mirrors.Resource() || r.Value == nil || json.Unmarshal([]byte(*r.Value), &m) != nil || !isRunning(m) {
		return r
	}
	m.Paused = true
	return Mirrors.Put(r.Name, m).Record
}

// RefersToLostLog reports whether a record of im is a partition's entry that does not apply to a log that was restored from a bucket. Such a log can end
// before a gap, a truncation or a stop point. A topic that was being sealed is therefore sealed again, and only the stop points of promoted topics
// remain.
func RefersToLostLog(im *image.Image, r *record.ConfigRecord) bool {
	if ResourceOf(r) != Partitions.Resource() {
		return false
	}
	key, err := statetable.ParsePartition(r.Name)
	entry, _ := topicEntry(im, key.Topic)
	return err != nil || entry.Phase != mirror.Promoted
}
