package core

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"github.com/twmb/franz-go/pkg/kmsg"

	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/loss"
	"kvorum/protocol/owntag"
)

// A committed offset can outlive the records before it, and new records then reuse their offsets. This file has the rules that lower such an offset
// (docs/internals/design/0031-lowering-committed-offsets.md).

// Evidence states that a partition's high watermark had reached Offset in leader epoch Epoch. If that epoch later ends before Offset, the partition
// has lost records. The zero value states nothing, and an offset without evidence is never lowered.
type Evidence struct {
	Offset kafka.Offset
	Epoch  kafka.LeaderEpoch
	// Member is the checksum of the ID of the member that committed Offset. It is 0 if the commit did not come from a member.
	Member uint32
}

const evidenceSize = 16

func (e Evidence) exists() bool { return e.Offset > 0 }

func (e Evidence) encode() []byte {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, evidenceSize), uint64(e.Offset))
	b = binary.BigEndian.AppendUint32(b, uint32(e.Epoch))
	return binary.BigEndian.AppendUint32(b, e.Member)
}

// parseEvidence ignores trailing bytes, so that a later release can add fields.
func parseEvidence(b []byte) (Evidence, error) {
	if len(b) < evidenceSize {
		return Evidence{}, fmt.Errorf("tagged field %d of the committed offset has %d bytes, expected at least %d", owntag.CommitEvidence, len(b), evidenceSize)
	}
	return Evidence{
		Offset: kafka.Offset(binary.BigEndian.Uint64(b)), Epoch: kafka.LeaderEpoch(binary.BigEndian.Uint32(b[8:])), Member: binary.BigEndian.Uint32(b[12:]),
	}, nil
}

// HighWatermarks has an entry for each partition of a commit whose latest records could be lost. The entry holds the high watermark and the leader
// epoch that the leader reported for this commit. Its epoch is kafka.NoEpoch if the leader did not report them.
type HighWatermarks map[kafka.TopicPartition]kafka.EpochOffset

// evidenceFor returns the evidence to store with a new commit. The leader epoch that the client sends is no evidence by itself, because tools send
// arbitrary epochs, and some clients repeat the epoch that they once fetched.
func (t *step) evidenceFor(ref offsetRef, key string, c *Committed, sender *committer) Evidence {
	if c.ExpireMs != -1 || c.Offset <= 0 { // The only record version with an expiry time has no tagged fields.
		return Evidence{}
	}
	old, _ := t.offsets.Get(key)
	inherits := old != nil && old.Evidence.exists() && old.TopicID == c.TopicID && c.LeaderEpoch <= old.Evidence.Epoch
	reported, atRisk := sender.highWatermarks[kafka.TopicPartition{Topic: ref.topic, Partition: ref.partition}]
	if !inherits && !atRisk {
		return Evidence{}
	}
	member := crc32.ChecksumIEEE([]byte(sender.member))
	known := reported.Epoch != kafka.NoEpoch && reported.Epoch >= c.LeaderEpoch // A leader in an earlier epoch than the client's is stale.
	inLog := atRisk && known && c.Offset <= reported.Offset
	switch {
	case inherits && c.repeats(old, member) && (!inLog || reported.Epoch != old.Evidence.Epoch):
		return old.Evidence // In a later epoch, new records may have raised the high watermark.
	case !atRisk:
		return Evidence{}
	case inLog:
		return Evidence{Offset: c.Offset, Epoch: reported.Epoch, Member: member}
	case inherits && (!known || sender.member != ""):
		// The records may have been lost since the consumer read them. Only a non-member can deliberately commit beyond the end of the log.
		return Evidence{Offset: min(c.Offset, old.Evidence.Offset), Epoch: old.Evidence.Epoch, Member: member}
	}
	return Evidence{}
}

// repeats reports whether c comes from a consumer that has not moved since the commit that old has evidence for. Once old has been lowered, a
// consumer can also reach the same offset by consuming the new records. That consumer has a later leader epoch or, if it sends none, is assumed to be
// another member.
func (c *Committed) repeats(old *Committed, member uint32) bool {
	if c.Offset == old.Offset {
		return c.Offset >= old.Evidence.Offset
	}
	return c.Offset == old.Evidence.Offset && (c.LeaderEpoch != kafka.NoEpoch || member != 0 && member == old.Evidence.Member)
}

// Fetched is an OffsetFetch response with offsets that the shell must compare with the leaders' logs before it responds.
type Fetched struct {
	*kmsg.OffsetFetchResponse
	Unchecked []Unchecked
}

// Unchecked is a committed offset that has evidence, and its entry in an OffsetFetch response.
type Unchecked struct {
	kafka.TopicPartition
	*Committed
	Response *kmsg.OffsetFetchResponseGroupTopicPartition
}

// IsLost reports whether the offset follows lost records, given the offset at which the epoch of its evidence ends in the leader's log. end is
// kafka.NoOffset if the leader does not know the epoch.
func (c *Committed) IsLost(end kafka.Offset) bool {
	return end >= 0 && end < c.Evidence.Offset && end < c.Offset
}

// OffsetFetch returns the response to a request in the v8 form. It is a *Fetched if any of its offsets has evidence, and otherwise a
// *kmsg.OffsetFetchResponse.
func (s *State) OffsetFetch(q *kmsg.OffsetFetchRequest) kmsg.Response {
	a := kmsg.NewPtrOffsetFetchResponse()
	var unchecked []Unchecked
	for i := range q.Groups {
		group := s.FetchOffsets(&q.Groups[i], q.RequireStable)
		a.Groups = append(a.Groups, group)
		for _, topic := range group.Topics {
			for j := range topic.Partitions {
				p := &topic.Partitions[j]
				if p.Offset <= 0 {
					continue
				}
				tp := kafka.TopicPartition{Topic: topic.Topic, Partition: kafka.PartitionID(p.Partition)}
				c, _ := s.offsets.Get(string(offsetRef{group.Group, tp.Topic, tp.Partition}.key()))
				if c != nil && c.Evidence.exists() && c.Offset == kafka.Offset(p.Offset) {
					unchecked = append(unchecked, Unchecked{tp, c, p})
				}
			}
		}
	}
	if len(unchecked) == 0 {
		return a
	}
	return &Fetched{a, unchecked}
}

// Lowering lowers one committed offset to the end of the records that have survived. It is also the task that asks the shell to log the change.
type Lowering struct {
	Group string
	kafka.TopicPartition
	From *Committed
	To   kafka.Offset
}

// LostTails has the lost tails of flushed partitions that the metadata records. A commit in such a partition usually has no evidence, because only the loss of
// all its replicas can remove its records.
type LostTails map[kafka.TopicPartition]loss.Loss

// LostTailsChanged is the event that applies Config.LostTails.
type LostTailsChanged struct{}

// lostTailsRetryMs is the interval at which offsets in open transactions are examined again.
const lostTailsRetryMs = 100

func (t *step) scheduleLostTails(afterMs int64) {
	if len(t.env.Config.LostTails) > 0 {
		t.out.Timers = append(t.out.Timers, logcore.TimerChange{Timer: logcore.Timer{Kind: lostTailsTimer}, AtMs: max(t.env.NowMs+afterMs, 1)})
	}
}

// evidence returns the evidence that a recorded loss gives an offset which has none and was committed before the partition continued.
func (all LostTails) evidence(key string, c *Committed) Evidence {
	ref := parseOffsetKey(key)
	l, lost := all[kafka.TopicPartition{Topic: ref.topic, Partition: ref.partition}]
	if !lost || c.Evidence.exists() || c.ExpireMs != -1 || c.Offset <= l.From || c.CommitMs > l.LastMs || !c.TopicID.IsZero() && c.TopicID != l.TopicID {
		return Evidence{}
	}
	return Evidence{Offset: c.Offset, Epoch: l.LeaderEpoch}
}

// applyLostTails stores the evidence with the offsets, because an operator can clear a loss before its groups return. It waits for open transactions, whose
// offsets a new record would override.
func (t *step) applyLostTails() {
	tails, keys, waits := t.env.Config.LostTails, []string{}, false
	for key, c := range t.offsets.Scan {
		switch {
		case !tails.evidence(key, c).exists():
		case t.isPending(key):
			waits = true
		default:
			keys = append(keys, key)
		}
	}
	t.pending.Scan(func(key string, c *Committed) bool {
		waits = waits || tails.evidence(key[producerKeySize:], c).exists()
		return !waits
	})
	t.out.Splittable = true
	for _, key := range keys {
		old, _ := t.offsets.Get(key)
		c := *old
		c.Evidence = tails.evidence(key, old)
		t.replaceOffset([]byte(key), c)
	}
	if waits {
		t.scheduleLostTails(lostTailsRetryMs)
	}
}

// replaceOffset writes a changed copy of a committed offset.
func (t *step) replaceOffset(key []byte, c Committed) {
	c.At = t.end
	t.offsets.Set(string(key), &c)
	t.write(logcore.Record{Key: key, Value: c.value()})
}

// LowerOffsets is the event that stores lowered offsets.
type LowerOffsets []Lowering

// lowerOffsets skips an offset that has been replaced since it was checked. It also skips a partition that has an offset in an open transaction,
// because the new record would take precedence over that offset.
func (t *step) lowerOffsets(lowerings LowerOffsets) {
	t.out.Splittable = true
	for _, l := range lowerings {
		key := offsetRef{l.Group, l.Topic, l.Partition}.key()
		old, _ := t.offsets.Get(string(key))
		if old == nil || old.At != l.From.At || t.isPending(string(key)) {
			continue
		}
		lowered := *old // The evidence stays, to recognize a consumer that commits the lost offset again.
		lowered.Offset = l.To
		lowered.LeaderEpoch = kafka.NoEpoch
		t.replaceOffset(key, lowered)
		t.out.Tasks = append(t.out.Tasks, l)
	}
}
