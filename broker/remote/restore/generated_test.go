package restore

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"iter"
	"strings"
	"testing"

	"kvorum/broker/remote/backup"
	"kvorum/broker/remote/backup/format"
	"kvorum/broker/remote/bucket"
	"kvorum/broker/remote/core"
	"kvorum/broker/remote/object"
	"kvorum/broker/storage/producer"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/nodedir"
	"kvorum/metadatalog/record"
)

// generatedBucket is a directory store that also appears to hold the segments of one topic under the prefix "old/". Each segment has ten offsets.
type generatedBucket struct {
	bucket.Store
	partitions, segments int
	// reversed lists the segments in descending order.
	reversed bool
}

var (
	generatedTopic    = kafka.TopicID{1, 1}
	generatedSnapshot = string(producer.AppendSnapshot(nil, nil))
)

const (
	generatedEpochs   = "0\n1\n0 0\n"
	generatedManifest = `{"version":"1","chunkIndex":{"type":"fixed","originalChunkSize":100,"originalFileSize":100,"finalTransformedChunkSize":100},
"segmentIndexes":{"offset":{},"timestamp":{},"producerSnapshot":{"size":%[1]d},"leaderEpoch":{"position":%[1]d,"size":%[2]d}},
"remoteLogSegmentMetadata":{"remoteLogSegmentId":{"topicIdPartition":{"topicId":"%[3]s","topicPartition":{"topic":"events","partition":%[4]d}},"id":"%[5]s"},
"startOffset":%[6]d,"endOffset":%[7]d,"segmentLeaderEpochs":{"0":%[6]d}}}`
)

// newGeneratedBucket returns a bucket with the backup of the cluster "old".
func newGeneratedBucket(t *testing.T, partitions, segments int) *generatedBucket {
	store, err := bucket.OpenDirectory(t.TempDir())
	check(t, err)
	b := &generatedBucket{Store: store, partitions: partitions, segments: segments}
	b.backUp(t, "old")
	return b
}

// objects returns the backup objects of a cluster, whose prefix is its ID.
func (b *generatedBucket) objects(cluster string) backup.Objects {
	return backup.Objects{Store: b, Root: format.Root(cluster+"/", cluster)}
}

// backUp writes the metadata backup of a cluster with brokers 1 and 2.
func (b *generatedBucket) backUp(t *testing.T, cluster string) {
	m := &format.Metadata{Brokers: []kafka.BrokerID{1, 2}}
	add := func(r record.Record) {
		var err error
		m.Records, err = m.Records.Append(record.Message{Record: r})
		check(t, err)
	}
	addTopic := func(name string, id kafka.TopicID, partitions int) {
		add(&record.TopicRecord{Name: name, TopicID: id})
		for p := range kafka.PartitionID(partitions) {
			add(&record.PartitionRecord{TopicID: id, PartitionID: p, Leader: 1, Replicas: m.Brokers, ISR: m.Brokers})
		}
	}
	add(&record.FeatureLevelRecord{Name: image.FeatureMetadataVersion, FeatureLevel: int16(image.MaxMetadataVersion)})
	addTopic("events", generatedTopic, b.partitions)
	addTopic(kafka.RemoteMetadataTopic, kafka.TopicID{2, 2}, min(50, b.partitions))
	add(&record.ConfigRecord{ResourceType: int8(image.ResourceTopic), ResourceName: "events", Name: "remote.storage.enable", Value: new("true")})
	check(t, b.objects(cluster).PutDocument(t.Context(), format.MetadataName(1), m))
}

// node formats a broker of the cluster to, which is restored from the cluster from.
func (b *generatedBucket) node(t *testing.T, id kafka.NodeID, from, to string) *Node {
	dir := t.TempDir()
	check(t, nodedir.WriteMeta(dir, &nodedir.MetaProperties{Version: 1, ClusterID: to, NodeID: id, DirectoryID: nodedir.DerivedDirectoryID(to, id)}))
	return &Node{
		Source: &Source{Store: b, Prefix: from + "/", ClusterID: from}, Prefix: to + "/",
		Config: &config.Node{ID: id, MetadataLogDir: dir, LogDirs: []string{dir}, Broker: new(config.Broker)},
	}
}

func (b *generatedBucket) List(ctx context.Context, prefix string) iter.Seq2[bucket.Object, error] {
	return func(yield func(bucket.Object, error) bool) {
		for p := range kafka.PartitionID(b.partitions) {
			name := object.Name{Partition: core.Partition{TopicPartition: kafka.TopicPartition{Topic: "events", Partition: p}, TopicID: generatedTopic}}
			if !strings.HasPrefix(object.PartitionPrefix("old/", name.Partition), prefix) {
				continue
			}
			for i := range b.segments {
				if b.reversed {
					i = b.segments - 1 - i
				}
				name.Start = kafka.Offset(10 * i)
				binary.BigEndian.PutUint64(name.ID[:], uint64(int(p)*b.segments+i+1))
				at := name.Location("old/")
				for _, kind := range []object.Kind{object.IndexesObject, object.LogObject, object.ManifestObject} {
					if !yield(bucket.Object{Key: at.Key(kind), Size: 100}, nil) {
						return
					}
				}
			}
		}
		b.Store.List(ctx, prefix)(yield)
	}
}

func (b *generatedBucket) Get(ctx context.Context, key string, position, length int64) (io.ReadCloser, error) {
	name, kind, ok := object.ParseKey("old/", key)
	switch {
	case !ok:
		return b.Store.Get(ctx, key, position, length)
	case kind == object.IndexesObject:
		return io.NopCloser(strings.NewReader((generatedSnapshot + generatedEpochs)[position:][:length])), nil
	}
	text := fmt.Sprintf(generatedManifest, len(generatedSnapshot), len(generatedEpochs), generatedTopic, name.Partition.Partition, name.ID, name.Start,
		name.Start+9)
	return io.NopCloser(strings.NewReader(text)), nil
}
