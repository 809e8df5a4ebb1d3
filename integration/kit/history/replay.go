package history

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"
)

// untimed is the timestamp of a replayed record, which has no known time. Its key holds the value by which the test identifies it.
var untimed = time.Unix(0, 0)

// numbered is a record with a unique value. The records of one producer must be in the order of their numbers.
type numbered struct {
	value, producer string
	number          int64
	transaction     *Transaction // nil outside a transaction
}

// replay applies the rules of a Model to a finished history. Each check uses a new replay, so that a test can repeat it until a broker has caught up.
type replay struct {
	model      *Model
	violations []string
}

func newReplay() *replay {
	r := &replay{}
	r.model = NewModel(func(check Check, format string, args ...any) {
		r.violations = append(r.violations, string(check)+": "+fmt.Sprintf(format, args...))
	})
	return r
}

// topic returns the partitions of a new topic that deletes nothing.
func (r *replay) topic(name string) func(index int32) *Partition {
	t := r.model.NewTopic(name, Policy{Retention: Forever})
	return func(index int32) *Partition {
		t.Grow(int(index) + 1)
		return t.partitions[index]
	}
}

// audit judges all that a read_committed consumer has read from a topic.
func (r *replay) audit(sent []numbered, acked map[Position][]string, read map[Position]string) {
	const reader = "the consumer"
	partition, unread := r.topic("partition"), r.topic("unread")(0)
	positions := slices.SortedFunc(maps.Keys(read), func(a, b Position) int {
		return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Offset, b.Offset))
	})
	// A client can select the partition, so only an acknowledgment or a read reveals it.
	sentTo := map[string]*Partition{}
	for _, at := range positions {
		sentTo[read[at]] = cmp.Or(sentTo[read[at]], partition(at.Partition))
	}
	for at, values := range acked {
		for _, value := range values {
			sentTo[value] = partition(at.Partition)
		}
	}
	ids, producers := map[string]ID{}, map[string]*Producer{}
	record := func(value string, at int64) Record {
		return Record{ID: ids[value], Offset: Offset(at), Key: value, Timestamp: untimed}
	}
	slices.SortFunc(sent, func(a, b numbered) int { return cmp.Or(cmp.Compare(a.number, b.number), cmp.Compare(a.value, b.value)) })
	for _, s := range sent {
		producers[s.producer] = cmp.Or(producers[s.producer], &Producer{s.producer})
		ids[s.value] = cmp.Or(sentTo[s.value], unread).Sending(record(s.value, 0), producers[s.producer], s.transaction)
	}
	scans := map[int32][]Record{}
	for at, values := range acked {
		scans[at.Partition] = nil
		for _, value := range values {
			partition(at.Partition).Stored("the acknowledgment", record(value, at.Offset))
		}
	}
	for _, at := range positions {
		scans[at.Partition] = append(scans[at.Partition], record(read[at], at.Offset))
	}
	for index, records := range scans {
		partition(index).Audit(Scan{Reader: reader, End: partition(index).End(), Records: records}, untimed)
	}
	// A commit covers all records of its transaction, even if the test does not know their offsets.
	for _, w := range unread.byID {
		if w.transaction != nil {
			unread.omitted(reader, w)
		}
	}
}
