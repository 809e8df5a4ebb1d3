package core

import (
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kbin"

	"kvorum/broker/coordinator/group/core/kind"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/protocol/rebalancelog"
)

// State holds the contents of one partition of __consumer_offsets and the in-memory state of its groups. It is owned by one goroutine. Clone returns
// an independent State.
type State struct {
	// end is the offset of the next record. Like Apache Kafka's CoordinatorRuntime, a step assigns offsets to its records before they are appended. This
	// is safe because the coordinator is the partition's only writer.
	end    kafka.Offset
	groups kind.Tree[*group]
	// offsets holds the committed offsets by record key.
	offsets kind.Tree[*Committed]
	// pending holds the offsets of open transactions, keyed by producer ID (8 bytes) followed by record key. open indexes the same entries by record key
	// followed by producer ID.
	pending kind.Tree[*Committed]
	open    kind.Tree[struct{}]
	// modernGroups holds the consumer, share and streams groups. Each also has an entry in groups, in state Empty. owner marks the groups that are not
	// shared with a clone of the State.
	modernGroups kind.Tree[*modernGroup]
	owner        *owner
	// retained holds the offsets of retained topics by record key.
	retained kind.Tree[*retainedOffset]
	// histories holds the rebalance history of each group (history.go). It is not persisted.
	histories kind.Tree[*rebalancelog.History]
}

// NewState returns the State of an empty partition.
//
//go:noinline
func NewState() *State {
	return &State{
		groups: kind.NewTree[*group](), offsets: kind.NewTree[*Committed](),
		pending: kind.NewTree[*Committed](), open: kind.NewTree[struct{}](), modernGroups: kind.NewTree[*modernGroup](), owner: new(owner),
		retained: kind.NewTree[*retainedOffset](), histories: kind.NewTree[*rebalancelog.History](),
	}
}

// Clone returns a copy in constant time. The trees are copy-on-write.
func (s *State) Clone() *State {
	c := &struct { // a single allocation, because the State is cloned for every batch
		State
		groups           kind.SortedTree[*group]
		offsets, pending kind.SortedTree[*Committed]
		open             kind.SortedTree[struct{}]
		modernGroups     kind.SortedTree[*modernGroup]
		retained         kind.SortedTree[*retainedOffset]
		histories        kind.SortedTree[*rebalancelog.History]
	}{}
	s.owner = new(owner)
	c.State = State{
		end: s.end, groups: c.groups.CopyOf(s.groups), offsets: c.offsets.CopyOf(s.offsets),
		pending: c.pending.CopyOf(s.pending), open: c.open.CopyOf(s.open),
		modernGroups: c.modernGroups.CopyOf(s.modernGroups), retained: c.retained.CopyOf(s.retained), histories: c.histories.CopyOf(s.histories), owner: new(owner),
	}
	return &c.State
}

// End returns the offset after the last folded record, which is where the records of the next Step are appended.
func (s *State) End() kafka.Offset { return s.end }

// Advance moves End to the log end offset after a load. The two can differ if compaction has removed the last records of the log.
func (s *State) Advance(end kafka.Offset) { s.end = max(s.end, end) }

// Load folds one log record into the State. producer is the batch's producer ID if the batch is transactional, and -1 otherwise. Records must be
// loaded in offset order. Load returns an error and leaves the State unchanged if the record is corrupt or has an unknown version.
func (s *State) Load(at kafka.Offset, producer kafka.ProducerID, key, value []byte) error {
	if len(key) < 2 {
		return fmt.Errorf("record at offset %d: key is too short: %d bytes", at, len(key))
	}
	var err error
	switch t := binary.BigEndian.Uint16(key); t {
	case keyLegacyOffset, keyOffset:
		err = s.loadOffset(at, producer, key, value)
	case keyGroup:
		err = s.loadGroup(key, value)
	case keyRetained:
		err = s.loadRetained(at, string(key), value)
	default:
		if p := groupTypeOf(kind.Type(t)); p != nil { // skip record types from later releases
			err = s.loadModern(p, key, value)
		}
	}
	if err != nil {
		return fmt.Errorf("record at offset %d: %w", at, err)
	}
	s.Advance(at + 1)
	return nil
}

func (s *State) loadOffset(at kafka.Offset, producer kafka.ProducerID, key, value []byte) error {
	k := string(key)
	if key[1] == keyLegacyOffset {
		k = "\x00\x01" + k[2:]
	}
	ref, err := readOffsetKey(k)
	if err != nil {
		return err
	}
	if value == nil {
		if planted.Is(planted.ForgetTombstones) {
			return nil
		}
		s.removeOffset(k)
		return nil
	}
	c, err := parseCommitted(value, at)
	if err != nil {
		return err
	}
	s.storeOffset(ref, k, producer, c)
	return nil
}

// storeOffset stores a committed offset. A transactional offset stays pending until its transaction ends. A commit for an unknown group creates a
// group that only stores offsets.
func (s *State) storeOffset(ref offsetRef, key string, producer kafka.ProducerID, c *Committed) {
	if !s.groups.Has(ref.group) {
		s.groups.Set(ref.group, newGroup(ref.group, -1))
	}
	if producer < 0 {
		s.offsets.Set(key, c)
		return
	}
	p := producerKey(producer)
	s.pending.Set(p+key, c)
	s.open.Set(key+p, struct{}{})
}

// removeOffset folds an offset tombstone. It also removes the partition's pending transactional offsets.
func (s *State) removeOffset(key string) {
	s.offsets.Delete(key)
	for _, k := range withPrefix(s.open, key) {
		s.open.Delete(k)
		s.pending.Delete(k[len(key):] + key)
	}
}

func (s *State) loadGroup(key, value []byte) error {
	r := kbin.Reader{Src: key[2:]}
	id := r.String()
	if !r.Ok() {
		return fmt.Errorf("invalid group key of %d bytes", len(key))
	}
	if value == nil {
		if !s.isModern(id) { // otherwise the group was converted to another type
			s.groups.Delete(id)
		}
		return nil
	}
	g, err := parseGroup(id, value)
	if err != nil {
		return fmt.Errorf("group %q: %w", id, err)
	}
	if planted.Is(planted.ForgetGenerations) {
		g.generation = 0
	}
	s.groups.Set(id, g)
	return nil
}

// LoadEnd folds a transaction marker into the State, which commits or discards the producer's pending offsets. An offset that was committed after a
// pending offset is not overwritten (OffsetMetadataManager.replayEndTransactionMarker).
func (s *State) LoadEnd(at kafka.Offset, producer kafka.ProducerID, commit bool) {
	p := producerKey(producer)
	for _, k := range withPrefix(s.pending, p) {
		c, _ := s.pending.Delete(k)
		key := k[len(p):]
		s.open.Delete(key + p)
		if !commit {
			continue
		}
		if old, ok := s.offsets.Get(key); !ok || c.At > old.At {
			s.offsets.Set(key, c)
		}
	}
	s.Advance(at + 1)
}

// isPending reports whether an open transaction has an offset whose record key starts with key.
func (s *State) isPending(key string) bool { return kind.HasPrefix(s.open, key) }

// eachOffset calls f for each committed offset of a group, ordered by topic and partition.
func (s *State) eachOffset(group string, f func(key string, c *Committed) bool) {
	prefix := offsetPrefix(group)
	s.offsets.Ascend(prefix, func(k string, c *Committed) bool {
		return strings.HasPrefix(k, prefix) && f(k, c)
	})
}

// withPrefix returns the keys that start with prefix.
func withPrefix[V any](m kind.Tree[V], prefix string) []string {
	var keys []string
	m.Ascend(prefix, func(k string, _ V) bool {
		if !strings.HasPrefix(k, prefix) {
			return false
		}
		keys = append(keys, k)
		return true
	})
	return keys
}

// producerKeySize is the length of a producerKey.
const producerKeySize = 8

func producerKey(p kafka.ProducerID) string {
	return string(binary.BigEndian.AppendUint64(nil, uint64(p)))
}

// readOffsetKey validates and decodes an offset key. It rejects trailing bytes, because the whole key identifies the offset.
func readOffsetKey(key string) (offsetRef, error) {
	r := kbin.Reader{Src: []byte(key[2:])}
	ref := offsetRef{r.String(), r.String(), kafka.PartitionID(r.Int32())}
	if !r.Ok() || len(r.Src) > 0 {
		return offsetRef{}, fmt.Errorf("invalid offset key of %d bytes", len(key))
	}
	return ref, nil
}
