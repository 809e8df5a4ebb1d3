package mirrorstate

import (
	"kvorum/internal/bounded/jsondoc"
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
	if ResourceOf(r) != Mirrors.Resource() || r.Value == nil || jsondoc.Decode([]byte(*r.Value), &m) != nil || !isRunning(m) {
		return r
	}
	m.Paused = true
	return Mirrors.Put(r.Name, m).Record
}

// Restored converts a record of im for a cluster that is restored from a bucket, or returns nil to drop it. It pauses the mirrors. A restored log can end
// before a gap, a truncation or a stop point, so a partition that is not promoted retains only its suspicion. A recopy becomes a suspicion, because the
// bucket may have the old log.
func Restored(im *image.Image, r *record.ConfigRecord) record.Record {
	if ResourceOf(r) != Partitions.Resource() {
		return Paused(r)
	}
	key, err := statetable.ParsePartition(r.Name)
	if err != nil {
		return nil
	}
	if entry, _ := topicEntry(im, key.Topic); entry.Phase == mirror.Promoted {
		return r
	}
	old := partitionEntry(im, key)
	end := old.RecopyEnd()
	if old.Suspect != nil {
		end = max(end, old.Suspect.EndOffset)
	}
	if end == 0 {
		return nil
	}
	return Partitions.Put(key, mirror.Partition{Suspect: &mirror.Suspicion{EndOffset: end}}).Record
}
