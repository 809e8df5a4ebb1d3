// Package ledger holds what a node knows about losses that the metadata log does not have: the losses that no controller has recorded yet, and the evidence of
// replicas that have lost records at the end of their logs. Apache Kafka's controllers record nothing, so under them a loss stays here until an operator
// clears it (docs/internals/design/0034-manifests-losses-and-histories.md#recorded-losses).
package ledger

import (
	"cmp"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"kvorum/broker/internal/loop"
	"kvorum/internal/bounded/jsondoc"
	"kvorum/metadatalog/losses"
	"kvorum/metadatalog/statetable"
	"kvorum/protocol/errcode"
	"kvorum/protocol/loss"
)

// Ledger has at most one loss per key, and one tail per hosted partition. It is safe for concurrent use.
type Ledger struct {
	// save makes the result of Lines durable. It is never called while mu is held.
	save func() error
	log  *slog.Logger
	wake chan struct{} // capacity 1; signals a change to Run
	// version counts the changes, and saved is a version that is durable.
	version, saved atomic.Uint64
	// last is the function that OnStop has set, or nil.
	last atomic.Pointer[func()]

	mu     sync.Mutex
	losses map[loss.Key]loss.Loss
	tails  map[statetable.Partition]tail
}

// New returns an empty Ledger that stores itself with save.
func New(save func() error, log *slog.Logger) *Ledger {
	return &Ledger{save: save, log: log, wake: make(chan struct{}, 1), losses: map[loss.Key]loss.Loss{}, tails: map[statetable.Partition]tail{}}
}

// line is the stored form of one entry. Exactly one field is set.
type line struct {
	Loss *loss.Loss `json:"loss,omitempty"`
	Tail *tail      `json:"tail,omitempty"`
}

// Lines returns the entries in a fixed order. Each is a JSON object without a newline.
func (l *Ledger) Lines() (lines []string) {
	add := func(entry line) {
		text, _ := json.Marshal(entry) // An entry always encodes.
		lines = append(lines, string(text))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, kept := range l.losses {
		add(line{Loss: &kept})
	}
	for _, t := range l.tails {
		add(line{Tail: &t})
	}
	slices.Sort(lines)
	return lines
}

// Load merges stored lines into the ledger.
func (l *Ledger) Load(lines []string) error {
	if len(lines) == 0 {
		return nil
	}
	defer l.changed()
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, text := range lines {
		var entry line
		switch err := jsondoc.Decode([]byte(text), &entry); {
		case err != nil:
			return err
		case entry.Loss != nil:
			l.merge(*entry.Loss)
		case entry.Tail != nil:
			l.tails[statetable.Partition{Topic: entry.Tail.Topic, Partition: entry.Tail.Partition}] = *entry.Tail
		default:
			return errors.New("an entry is neither a loss nor a tail")
		}
	}
	return nil
}

// Add keeps a loss until a controller has recorded it. The loss is durable on return, unless the disk fails, in which case Run retries.
func (l *Ledger) Add(found loss.Loss) {
	l.mu.Lock()
	l.merge(found)
	l.mu.Unlock()
	l.changed()
	l.Save()
}

func (l *Ledger) merge(found loss.Loss) {
	if old, ok := l.losses[found.Key]; ok {
		found = found.Merge(old)
	}
	l.losses[found.Key] = found
}

// Save makes all changes durable, and reports whether it has succeeded. Without a change it does no I/O, so a full or stalled disk delays no caller.
func (l *Ledger) Save() bool {
	version := l.version.Load()
	if l.saved.Load() == version {
		return true
	}
	if err := l.save(); err != nil {
		l.log.Error("cannot store the known losses", "error", err)
		return false
	}
	l.saved.Store(version) // If this overwrites a later version, the next call saves again.
	return true
}

func (l *Ledger) changed() {
	l.version.Add(1)
	loop.Wake(l.wake)
}

// Kept returns the losses in the order of their keys' text.
func (l *Ledger) Kept() []loss.Loss {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.SortedFunc(maps.Values(l.losses), func(a, b loss.Loss) int { return cmp.Compare(a.String(), b.String()) })
}

// Clear durably removes the losses that an operator has reviewed. The error is a protocol error.
func (l *Ledger) Clear(subject string, c loss.Change) error {
	l.mu.Lock()
	err := losses.CheckChange(subject, c, func(key loss.Key) (loss.Loss, bool) {
		kept, ok := l.losses[key]
		return kept, ok
	})
	l.mu.Unlock()
	if err != nil {
		return err
	}
	if l.remove(c.Losses); !l.Save() {
		return errcode.New(errcode.KafkaStorageError, "the losses are cleared, but return at the next restart unless the broker can write to its log directories")
	}
	return nil
}

// remove forgets losses, except those that have grown.
func (l *Ledger) remove(done []loss.Loss) {
	defer l.changed()
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, d := range done {
		if l.losses[d.Key] == d {
			delete(l.losses, d.Key)
		}
	}
}
