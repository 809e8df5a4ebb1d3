package records

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin/advice"
	"kvorum/admin/internal/rawfetch"
	"kvorum/admin/internal/topicpart"
	"kvorum/internal/clock"
)

// Damaged is the error for a range of corrupt records.
type Damaged struct {
	Topic     string
	Partition int32
	Broker    int32 // the leader that stores the records
	// Offset is the first unreadable offset. Next is the first readable offset after it, or the end of the partition if there is none.
	Offset, Next int64
}

func (d *Damaged) Error() string {
	return fmt.Sprintf("the records of %s-%d from offset %d to %d are corrupt", d.Topic, d.Partition, d.Offset, d.Next-1)
}

// Advice suggests resuming after the corrupt records.
func (d *Damaged) Advice() advice.Advice {
	return advice.Advice{Step: advice.ReadAfterDamage, Topic: d.Topic, Partition: d.Partition, Offset: d.Next, Broker: d.Broker}
}

// Positions tracks a consumer's position in each partition in order to detect corrupt records, which franz-go would retry forever. The consumer's
// client must use kgo.KeepRetryableFetchErrors.
type Positions struct {
	next        map[string]map[int32]int64
	unconfirmed int // consecutive errors that were not confirmed as corruption
}

// Begin sets the start offset of a partition. A group consumer does not need to call it.
func (s *Positions) Begin(topic string, partition int32, offset int64) {
	if s.next == nil {
		s.next = map[string]map[int32]int64{}
	}
	topicpart.Put(s.next, topic, partition, offset)
}

const (
	// maxUnconfirmedErrors is the number of consecutive errors after which corruption is reported even though the corrupt range was not found.
	maxUnconfirmedErrors = 5
	// errorBackoff is the backoff after a retriable error. franz-go does not back off after an error that it returns to the caller.
	errorBackoff = 250 * time.Millisecond
)

// Judge updates the position from a fetched partition. Call it after processing the partition's records. It returns a *Damaged if the next records
// are corrupt, or another error if CORRUPT_MESSAGE persists and the range cannot be found. It returns nil for all other fetch errors.
func (s *Positions) Judge(ctx context.Context, client *kgo.Client, p kgo.FetchTopicPartition) error {
	if n := len(p.Records); n > 0 {
		s.unconfirmed = 0
		s.Begin(p.Topic, p.Partition, p.Records[n-1].Offset+1)
	}
	var code *kerr.Error
	corrupt := errors.Is(p.Err, kerr.CorruptMessage)
	if p.Err == nil || p.Topic == "" || p.Partition < 0 || errors.As(p.Err, &code) && !corrupt {
		return nil
	}
	within, cancel := context.WithTimeout(ctx, rawfetch.SearchTimeout)
	defer cancel()
	if d := s.locate(within, client, p.Topic, p.Partition); d != nil {
		return d
	}
	if s.unconfirmed++; corrupt && s.unconfirmed >= maxUnconfirmedErrors {
		return advice.Errorf(advice.VerifyStorage, "read %s-%d: %w", p.Topic, p.Partition, p.Err)
	}
	return nil
}

// known returns the position in a partition, or else the group's committed offset.
func (s *Positions) known(client *kgo.Client, topic string, partition int32) (int64, bool) {
	if at, ok := s.next[topic][partition]; ok {
		return at, true
	}
	committed := client.CommittedOffsets()[topic][partition].Offset
	return max(committed, 0), committed > 0
}

// locate fetches from the partition's leader to find the corrupt range at the current position. It returns nil if the records are intact or their
// state is unknown.
func (s *Positions) locate(ctx context.Context, client *kgo.Client, topic string, partition int32) *Damaged {
	a := kadm.NewClient(client)
	m, err := a.Metadata(ctx, topic)
	leader := m.Topics[topic].Partitions[partition].Leader
	if err != nil || leader < 0 {
		return nil
	}
	ends, err := a.ListEndOffsets(ctx, topic)
	end, ok := ends.Lookup(topic, partition)
	if err != nil || !ok || end.Err != nil {
		return nil
	}
	at, ok := s.known(client, topic, partition)
	if !ok {
		starts, err := a.ListStartOffsets(ctx, topic)
		if start, found := starts.Lookup(topic, partition); err == nil && found {
			at = start.Offset
		}
	}
	search := rawfetch.CorruptionSearch{Leader: client.Broker(int(leader)), Gap: rawfetch.Gap{Topic: topic, ID: m.Topics[topic].ID, Partition: partition}}
	if !search.Damaged(ctx, at) {
		return nil
	}
	return &Damaged{Topic: topic, Partition: partition, Broker: leader, Offset: at, Next: search.After(ctx, at, max(end.Offset, at+1))}
}

// Pause backs off briefly if fetches contains errors and no records.
func Pause(ctx context.Context, fetches kgo.Fetches) {
	if fetches.NumRecords() > 0 || len(fetches.Errors()) == 0 {
		return
	}
	clock.Sleep(ctx, errorBackoff)
}
