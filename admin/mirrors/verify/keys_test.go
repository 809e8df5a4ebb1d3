package verify

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/mirror"
)

// memoryLog responds like a leader with a small fetch limit: one whole batch, and a part of the next batch.
type memoryLog struct {
	batches            [][]byte
	start, stable, end kafka.Offset
	// aborted maps the offset of each abort marker to the first offset of its transaction.
	aborted map[kafka.Offset]kafka.Offset
	// beforeFetch may be nil.
	beforeFetch func()
}

func (l *memoryLog) offset(_ context.Context, b bound) (kafka.Offset, error) {
	return map[bound]kafka.Offset{logStart: l.start, lastStable: l.stable, highWatermark: l.end}[b], nil
}

func (l *memoryLog) fetch(_ context.Context, offset kafka.Offset, committed bool) (_ []byte, aborted []mirror.Transaction, _ error) {
	if l.beforeFetch != nil {
		l.beforeFetch()
	}
	for marker, first := range l.aborted {
		if committed && marker >= offset {
			aborted = append(aborted, mirror.Transaction{ProducerID: 1, FirstOffset: first})
		}
	}
	switch i := slices.IndexFunc(l.batches, func(b []byte) bool { return batch.View(b).EndOffset() > offset }); {
	case offset < l.start:
		return nil, nil, errDeleted
	case i < 0 && offset < l.end:
		return nil, nil, errNoBatch
	case i < 0:
		return nil, nil, nil
	case i == len(l.batches)-1:
		return l.batches[i], aborted, nil
	default:
		return slices.Concat(l.batches[i], l.batches[i+1][:20]), aborted, nil
	}
}

// logOf builds a log with one word for each offset, which is also the timestamp: KEY, -KEY for a tombstone, +KEY in a transaction, COMMIT, ABORT, EMPTY for
// an empty batch, _ for a compacted offset, and x for a deleted offset.
func logOf(text string) *memoryLog {
	l, open := &memoryLog{aborted: map[kafka.Offset]kafka.Offset{}}, false
	for word := range strings.FieldsSeq(text) {
		at := l.end
		switch l.end++; word {
		case "_":
		case "x":
			l.start++
		case "EMPTY":
			l.batches = append(l.batches, batch.AppendFiller(nil, at, at+1, 0))
		case "COMMIT", "ABORT":
			if open && word == "ABORT" {
				l.aborted[at] = l.stable
			}
			l.batches, open = append(l.batches, batch.AppendEndTxn(nil, at, 0, 0, batch.EndTxn{ProducerID: 1, Commit: word == "COMMIT"})), false
		default:
			b, value := batch.NewBuilder(batch.Codec(0).Default()), []byte("v")
			switch word[0] {
			case '+':
				b.SetProducer(1, 0, 0, true)
				open = true
			case '-':
				value = nil
			}
			b.Add(int64(at), []byte(strings.TrimLeft(word, "+-")), value)
			l.batches = append(l.batches, b.AppendTo(nil, at, 0))
		}
		if !open {
			l.stable = l.end
		}
	}
	return l
}

func comparisonOf(source, destination *memoryLog, policy cleanup) *comparison {
	return &comparison{
		source: cursor{side: "source", log: source, cleanup: policy}, destination: cursor{side: "destination", log: destination, cleanup: policy},
		result: new(Partition), now: func() time.Time { return time.UnixMilli(100) },
	}
}

func TestOnlyProvenRemovalsAreExcused(t *testing.T) {
	compact := cleanup{compacted: true}
	retention := func(ms, bytes int64) cleanup { return cleanup{deletes: true, retentionMs: ms, retentionBytes: bytes} }
	for _, c := range []struct {
		name, source, destination string
		policy                    cleanup
		want                      string
	}{
		{"compaction on both sides", "a _ a b", "_ b a b", compact, ""},
		{"a lost key", "a b", "_ b", compact, "0: the destination does not have the record's key"},
		{"an outdated value", "a a b", "a _ b", compact, "1: the key's latest value"},
		{"a missed tombstone", "_ _ b", "a _ b", compact, "0: the record's key is deleted at the source"},
		{"a missed tombstone below the source's start", "x x b", "a _ b", compact, "0: the record's key is deleted"},
		{"a lost tombstone", "a -a b", "a _ b", compact, "0: the record's key is deleted"},
		{"a tombstone that one side has removed", "_ _ b", "a -a b", compact, ""},
		{"a replacement that is not mirrored yet", "_ b a", "a b", compact, ""},
		{"an aborted replacement", "a +a ABORT b", "_ +a ABORT b", compact, "0: the destination does not have"},
		{"a committed replacement", "a +b ABORT +a COMMIT", "_ _ _ +a COMMIT", compact, ""},
		{"a commit that is not mirrored yet", "_ +a COMMIT", "a +a", compact, ""},
		{"a missed marker", "_ _ b", "+a _ b", compact, "0: the transaction has ended"},
		{"a marker that changes the outcome", "+a ABORT +b COMMIT", "+a _ +b COMMIT", compact, "0: the record's key is deleted"},
		{"last offsets without a batch", "a _ _", "a _ EMPTY", compact, ""},
		{"a key among those offsets", "a _ _", "a b EMPTY", compact, "1: the record's key is deleted"},
		{"an empty batch", "_ a", "EMPTY a", retention(-1, -1), ""},
		{"deletion at the source", "x x c", "a b c", retention(-1, -1), ""},
		{"deletion at the destination", "a b c", "x x c", retention(-1, -1), "0: the destination has deleted"},
		{"records that have all expired", "a b c", "x x c", retention(98, -1), ""},
		{"a record that has not expired", "a b c", "x x c", retention(99, -1), "1: the destination has deleted"},
		{"records beyond the size limit", "a b c d", "x x c d", retention(-1, 100), ""},
		{"records within the size limit", "a b c d", "x x c d", retention(-1, 200), "0: the destination has deleted"},
	} {
		destination := logOf(c.destination)
		compare := comparisonOf(logOf(c.source), destination, c.policy)
		err := compare.compareUpTo(t.Context(), destination.end, maxKeys, func(int) {})
		got := ""
		if d := compare.result.FirstDifference; d != nil {
			got = fmt.Sprintf("%d: %s", d.Offset, d.Reason)
		}
		if err != nil || !strings.HasPrefix(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: got %q and error %v, want %q", c.name, got, err, c.want)
		}
	}
}

// The key limit forces several passes, during which both logs grow and are compacted.
func TestKeysAreComparedWhileLogsChange(t *testing.T) {
	const keyLimit = 3
	for seed := range uint64(50) {
		random, lost := rand.New(rand.NewPCG(seed, 0)), int(seed%5)
		var words [2][]string
		for i := range lost {
			words[atSource], words[atDestination] = append(words[atSource], fmt.Sprint("lost", i)), append(words[atDestination], "_")
		}
		write := func() {
			key := fmt.Sprint("k", random.IntN(12))
			word := []string{key, key, "-" + key}[random.IntN(3)]
			for side, log := range words {
				for i, compacts := 0, random.IntN(2) == 0; compacts && i < len(log); i++ {
					if strings.TrimPrefix(log[i], "-") == key {
						log[i] = "_"
					}
				}
				words[side] = append(log, word)
			}
		}
		for range 30 {
			write()
		}
		logs := [2]*memoryLog{{}, {}}
		compare := comparisonOf(logs[atSource], logs[atDestination], cleanup{compacted: true})
		change := func() {
			write()
			for side, l := range logs {
				next := logOf(strings.Join(words[side], " "))
				l.batches, l.stable, l.end = next.batches, next.stable, next.end
			}
		}
		change()
		for _, l := range logs {
			l.beforeFetch = func() {
				if n := len(compare.keys.latest); n > keyLimit {
					t.Fatalf("seed %d: %d keys are in memory", seed, n)
				}
				if random.IntN(10) == 0 {
					change()
				}
			}
		}
		if err := compare.compareUpTo(t.Context(), logs[atDestination].end, keyLimit, func(int) {}); err != nil || compare.result.Different != int64(lost) {
			t.Errorf("seed %d: got %d differences and error %v, want %d", seed, compare.result.Different, err, lost)
		}
	}
}
