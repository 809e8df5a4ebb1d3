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
	// Suspect is true if a recorded loss may precede the offset. A consumer then never gets the offset unchecked.
	Suspect bool
	// Chosen is true, and the other fields are zero, if a non-member has committed an offset beyond the high watermark. No loss lowers such an offset.
	Chosen bool
}

// evidenceSize excludes the byte that follows if the evidence is suspect or chosen.
const evidenceSize, suspectByte, chosenByte = 16, 1, 2

func (e Evidence) exists() bool { return e.Offset > 0 }

func (e Evidence) encode() []byte {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, evidenceSize), uint64(e.Offset))
	b = binary.BigEndian.AppendUint32(b, uint32(e.Epoch))
	b = binary.BigEndian.AppendUint32(b, e.Member)
	if e.Suspect {
		b = append(b, suspectByte)
	} else if e.Chosen {
		b = append(b, chosenByte)
	}
	return b
}

// parseEvidence ignores trailing bytes, so that a later release can add fields.
func parseEvidence(b []byte) (Evidence, error) {
	if len(b) < evidenceSize {
		return Evidence{}, fmt.Errorf("tagged field %d of the committed offset has %d bytes, expected at least %d", owntag.CommitEvidence, len(b), evidenceSize)
	}
	return Evidence{
		Offset: kafka.Offset(binary.BigEndian.Uint64(b)), Epoch: kafka.LeaderEpoch(binary.BigEndian.Uint32(b[8:])), Member: binary.BigEndian.Uint32(b[12:]),
		Suspect: len(b) > evidenceSize && b[evidenceSize] == suspectByte, Chosen: len(b) > evidenceSize && b[evidenceSize] == chosenByte,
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
	old := t.offsets.Find(key)
	old = t.env.Config.LostTails.apply(key, old)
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
		return Evidence{Offset: min(c.Offset, old.Evidence.Offset), Epoch: old.Evidence.Epoch, Member: member, Suspect: old.Evidence.Suspect}
	}
	return Evidence{Chosen: known && sender.member == ""}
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
func (s *State) OffsetFetch(q *kmsg.OffsetFetchRequest, tails LostTails) kmsg.Response {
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
				key := string(offsetRef{group.Group, tp.Topic, tp.Partition}.key())
				c := s.offsets.Find(key)
				if c = tails.apply(key, c); c != nil && c.Evidence.exists() && c.Offset == kafka.Offset(p.Offset) {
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

// LostTails has the recorded losses that may have shortened the log of each flushed partition, in the order of their leader epochs. A commit in such a
// partition usually has no evidence, because only the loss of all its replicas can remove its records.
type LostTails map[kafka.TopicPartition][]loss.Loss

// LostTailsChanged is the event that makes an idle partition notice Config.LostTailsVersion. Any other event has the same effect.
type LostTailsChanged struct{}

// lostTailsRetryMs is the interval at which offsets in open transactions are examined again.
const lostTailsRetryMs = 100

func (e *Env) lostTailsAfter(ms int64) logcore.TimerChange {
	return logcore.TimerChange{Timer: logcore.Timer{Kind: lostTailsTimer}, AtMs: max(e.NowMs+ms, 1)}
}

// apply returns a copy of an offset with the evidence of the first loss that followed its commit. It returns c itself, which may be nil, if that changes
// nothing. Every use of evidence calls apply, so that no result depends on whether storeLostTails has run.
func (all LostTails) apply(key string, c *Committed) *Committed {
	if len(all) == 0 || c == nil || c.ExpireMs != -1 || c.Offset <= 0 || c.Evidence.Chosen {
		return c
	}
	ref := parseOffsetKey(key)
	for _, l := range all[kafka.TopicPartition{Topic: ref.topic, Partition: ref.partition}] {
		if c.Offset <= l.From || c.CommitMs > l.LastMs || c.Evidence.Epoch > l.LeaderEpoch || !c.TopicID.IsZero() && c.TopicID != l.TopicID {
			continue
		}
		if c.Evidence.Suspect && c.Evidence.Offset >= c.Offset {
			break
		}
		suspect := *c
		suspect.TopicID = l.TopicID
		suspect.Evidence.Offset = max(c.Offset, c.Evidence.Offset)
		suspect.Evidence.Suspect = true
		// An earlier epoch also shows earlier losses, but only if it has reached the offset.
		if !c.Evidence.Suspect && c.Evidence.Offset < c.Offset {
			suspect.Evidence.Epoch = l.LeaderEpoch
		}
		return &suspect
	}
	return c
}

// storeLostTails stores the evidence with the offsets, because an operator can clear a loss before its groups return. It waits for open transactions, whose
// offsets a new record would override.
func (t *step) storeLostTails() {
	tails, keys, waits := t.env.Config.LostTails, []string{}, false
	if len(tails) == 0 {
		return
	}
	for key, c := range t.offsets.Scan {
		switch {
		case tails.apply(key, c) == c:
		case t.isPending(key):
			waits = true
		default:
			keys = append(keys, key)
		}
	}
	t.pending.Scan(func(key string, c *Committed) bool {
		waits = waits || tails.apply(key[producerKeySize:], c) != c
		return !waits
	})
	t.out.Splittable = true
	for _, key := range keys {
		t.replaceOffset([]byte(key), *tails.apply(key, t.offsets.Find(key)))
	}
	if waits {
		t.out.Timers = append(t.out.Timers, t.env.lostTailsAfter(lostTailsRetryMs))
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
		old := t.offsets.Find(string(key))
		if old == nil || old.At != l.From.At || t.isPending(string(key)) {
			continue
		}
		lowered := *l.From // The evidence stays, to recognize a consumer that commits the lost offset again.
		lowered.Offset = l.To
		lowered.LeaderEpoch = kafka.NoEpoch
		t.replaceOffset(key, lowered)
		t.out.Tasks = append(t.out.Tasks, l)
	}
}
