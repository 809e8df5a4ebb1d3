// Package remoteverify compares a bucket with a cluster's catalog of remote segments. Open the bucket and pass it to [Run]. The package uses only client
// APIs, so it also works with Apache Kafka.
package remoteverify

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/admin/offsets"
	"kvorum/admin/records"
	"kvorum/admin/remoteverify/internal/core"
	"kvorum/admin/remoteverify/report"
	"kvorum/admin/topics"
	"kvorum/admin/undelete"
	"kvorum/broker/remote/blobstore"
	remote "kvorum/broker/remote/core"
	"kvorum/broker/remote/object"
	"kvorum/internal/kafka"
)

// Options selects the bucket and the depth of a verification.
type Options struct {
	Store  blobstore.Store
	Prefix string
	// Checksums downloads every segment and verifies its checksums. Keys decrypts the encrypted segments.
	Checksums bool
	Keys      object.Keyring
	// Progress is called, never concurrently, with a description of the work done so far. It must not be nil.
	Progress func(status string)
}

// verification holds the state of a Run call.
type verification struct {
	Options
	cluster  *conn.Cluster
	catalogs map[remote.Partition]*remote.Catalog
	// next holds the next offset to apply from each partition of the metadata topic.
	next     map[int32]int64
	segments map[remote.SegmentID]*core.Segment
	// sizes holds the listed sizes for each segment that was finished before the listing. It is nil until the listing starts.
	sizes     map[string]*objectSizes
	unchecked []string
}

// Run compares a bucket with the cluster's catalog of remote segments. It changes nothing, and you can call it while the cluster keeps copying and
// deleting segments.
func Run(ctx context.Context, cl connection.Cluster, o Options) (*report.Report, error) {
	// core.Observation explains the order of the steps.
	c := conn.Of(cl)
	v := &verification{
		Options: o, cluster: c, catalogs: map[remote.Partition]*remote.Catalog{}, next: map[int32]int64{},
		segments: map[remote.SegmentID]*core.Segment{},
	}
	seen := core.Observation{StartedMs: time.Now().UnixMilli(), Existing: map[kafka.TopicID]bool{}, Restorable: map[kafka.TopicID]bool{}}
	before, err := c.Metadata(ctx)
	if err != nil {
		return nil, err
	}
	if !before.Topics.Has(kafka.RemoteMetadataTopic) {
		return nil, fmt.Errorf("topic %s not found: the cluster does not use tiered storage, or the principal may not read the topic", kafka.RemoteMetadataTopic)
	}
	described, err := topics.Describe(ctx, c, before.Topics.Names())
	if len(described) == 0 {
		return nil, err
	} else if err != nil {
		v.unchecked = append(v.unchecked, err.Error())
	}
	tiered := slices.DeleteFunc(described, func(t topics.Topic) bool { return !t.Tiered() })
	if err := v.queryLeaders(ctx, tiered, topics.Tiers, hasLocalStart); err != nil {
		return nil, err
	}
	if err := v.readCatalog(ctx); err != nil {
		return nil, err
	}
	if seen.Objects, err = v.list(ctx); err != nil {
		return nil, err
	}
	if err := v.inspectAll(ctx); err != nil {
		return nil, err
	}
	if err := v.readCatalog(ctx); err != nil {
		return nil, err
	}
	if err := v.queryLeaders(ctx, tiered, topics.Offsets, hasLogStart); err != nil {
		return nil, err
	}
	after, err := c.Metadata(ctx)
	if err != nil {
		return nil, err
	}
	for _, t := range after.Topics {
		seen.Existing[kafka.TopicID(t.ID)] = true
	}
	seen.Segments = make([]core.Segment, 0, len(v.segments))
	for _, s := range v.segments {
		seen.Segments = append(seen.Segments, *s)
	}
	if slices.ContainsFunc(seen.Segments, func(s core.Segment) bool { return !seen.Existing[s.Partition.TopicID] }) {
		retained, _ := undelete.DeletedTopics(ctx, c.Access) // Apache Kafka lacks this API, and the principal may lack the permission.
		for _, t := range retained {
			seen.Restorable[t.ID] = true
		}
	}
	seen.Ranges = v.remoteRanges(tiered, before.Topics, after.Topics)
	report := core.Compare(seen)
	report.Unchecked = append(report.Unchecked, slices.Sorted(slices.Values(v.unchecked))...)
	return report, ctx.Err()
}

// remoteRanges returns the offsets that must be in remote storage. It omits the topics that were deleted during the verification.
func (v *verification) remoteRanges(tiered []topics.Topic, before, after kadm.TopicDetails) map[remote.Partition]core.RemoteRange {
	ranges := map[remote.Partition]core.RemoteRange{}
	for _, t := range tiered {
		for _, p := range t.Partitions {
			tp := kafka.TopicPartition{Topic: t.Name, Partition: kafka.PartitionID(p.ID)}
			switch id := before[t.Name].ID; {
			case after[t.Name].ID != id:
			case p.Start == nil || p.Tiering.LocalStart == nil:
				v.unchecked = append(v.unchecked, fmt.Sprintf("%s was not checked for holes: no leader reported its offsets", tp))
			default:
				ranges[remote.Partition{TopicPartition: tp, TopicID: kafka.TopicID(id)}] = core.RemoteRange{
					LogStart: kafka.Offset(*p.Start), LocalStart: kafka.Offset(*p.Tiering.LocalStart),
				}
			}
		}
	}
	return ranges
}

// readCatalog applies the records of the metadata topic that earlier calls have not applied.
func (v *verification) readCatalog(ctx context.Context) error {
	read := 0
	all := &records.Consume{Topics: []string{kafka.RemoteMetadataTopic}, Span: offsets.Span{From: offsets.StartOfPartition, To: new(offsets.EndOfPartition)}}
	err := records.Read(ctx, v.cluster, all, func(_ *kgo.FetchPartition, r *kgo.Record) error {
		if read++; r.Offset < v.next[r.Partition] || r.Value == nil {
			return nil
		}
		v.next[r.Partition] = r.Offset + 1
		if err := v.apply(r.Value); err != nil {
			return fmt.Errorf("partition %d, offset %d: %w", r.Partition, r.Offset, err)
		}
		return nil
	}, func() error {
		v.Progress(fmt.Sprintf("reading the catalog: %d records", read))
		return nil
	})
	if err = cmp.Or(err, ctx.Err()); err != nil {
		return fmt.Errorf("read %s: %w", kafka.RemoteMetadataTopic, err)
	}
	return nil
}

func (v *verification) apply(value []byte) error {
	r, err := remote.DecodeRecord(value)
	if err != nil {
		return err
	}
	catalog := v.catalogs[r.Partition]
	if catalog == nil {
		catalog = new(remote.Catalog)
		v.catalogs[r.Partition] = catalog
	}
	if dropped := catalog.Apply(r) != nil; dropped {
		return nil // Brokers drop the record too.
	}
	s := v.segments[r.Segment.ID]
	if s == nil {
		s = &core.Segment{Partition: r.Partition}
		v.segments[r.Segment.ID] = s
	}
	current, live := catalog.Segment(r.Segment.ID)
	if !live {
		// The topic retains the records of every segment that ever existed. Only a deletion since the start of the listing can explain an object.
		if s.State = remote.DeleteFinished; v.sizes == nil {
			delete(v.segments, r.Segment.ID)
		}
		return nil
	}
	location, err := object.Locate(v.Prefix, r.Partition, current)
	s.Segment, s.Location = current, string(location)
	return err
}
