package backup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"kvorum/broker/remote/backup/format"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

// errPredecessor means that the bucket holds the backup of an earlier cluster with this cluster's ID. Nodes that lost their disks and were formatted
// again with the same configuration cause this, and that backup is then the only one from which the lost cluster can be restored.
var errPredecessor = errors.New("the bucket holds the backup of an earlier cluster with the same cluster ID")

// ownsBackup reports whether the backup in the bucket, if there is one, belongs to this cluster. It returns errPredecessor if the backup does not, and
// false without an error if im, which was current at confirmedAt, may only be older than the backup.
func (w *metadataWriter) ownsBackup(ctx context.Context, im *image.Image, confirmedAt time.Time) (bool, error) {
	names, err := MetadataNames(ctx, w.objects)
	if err != nil {
		return false, err
	}
	for _, name := range names {
		var m format.Metadata
		// An object that is encrypted with another key leaves m empty, so only its name counts.
		if err := w.objects.GetDocument(ctx, name, &m); Unusable(err) {
			continue
		} else if err != nil && !errors.Is(err, ErrKey) {
			return false, err
		}
		switch shared, internal := compareTopics(m.Records, im); {
		case shared || !internal && name <= format.MetadataName(im.At().Offset):
			return true, nil
		case time.Since(confirmedAt) > maxUnconfirmed:
			return false, errUnconfirmed
		case confirmedAt.UnixMilli() < m.AtMs:
			return false, nil
		}
		return false, fmt.Errorf("%w: %s%s", errPredecessor, w.objects.Root, name)
	}
	return true, nil
}

// compareTopics reports whether the image has any topic of a metadata backup. If it has none, internal is true if the backup has an internal topic,
// which a cluster normally never deletes. The offset alone is not sufficient, because the metadata log of a new cluster reaches it eventually.
func compareTopics(records format.Records, im *image.Image) (shared, internal bool) {
	for m := range records.All() {
		if t, ok := m.Record.(*record.TopicRecord); ok {
			if im.Topic(t.TopicID) != nil {
				return true, false
			}
			internal = internal || kafka.InternalTopic(t.Name) || t.Name == kafka.RemoteMetadataTopic
		}
	}
	return false, internal
}
