package storage

import (
	"errors"
	"fmt"

	"kvorum/protocol/errcode"
)

// A replay cannot continue past a corrupt range, so the producer state is suspended there until the range is repaired, skipped or deleted. Until then, the last
// stable offset stays at or below the range, no snapshot is written, and requests that need the state fail with a retriable error. A follower continues to
// append, because the repair may wait for the high watermark.

func (p *Producers) known() bool { return p.suspended.Load() == nil }

// Check returns a retriable protocol error while corruption makes the results of All, Open and LastStable out of date.
func (p *Producers) Check() error {
	c := p.suspended.Load()
	if c == nil {
		return nil
	}
	if errors.Is(c.Err, errNoRemoteSnapshot) {
		return errcode.New(errcode.KafkaStorageError, "the producers and transactions of %s are unknown until a snapshot is restored from remote storage; "+
			"see `kvorum cluster health`", c.Partition)
	}
	return errcode.New(errcode.KafkaStorageError, "the producers and transactions of %s are unknown until the corrupt offsets %d to %d are repaired; "+
		"see `kvorum cluster health`", c.Partition, c.From, c.To-1)
}

// suspend suspends the state at a corrupt range, unless it is suspended already.
func (p *Producers) suspend(c Corruption) { p.suspended.CompareAndSwap(nil, &c) }

// Resume rebuilds a suspended producer state if the corrupt range no longer exists. A failure takes the log offline.
func (p *Producers) Resume() error {
	l := p.log
	if p.known() {
		return nil
	}
	l.appending.Lock()
	defer l.appending.Unlock()
	c := p.suspended.Load()
	if err := l.check(); err != nil || c == nil || l.corruptions.in(c.From, c.To) != nil {
		return err
	}
	if errors.Is(c.Err, errNoRemoteSnapshot) && l.tiering.NeedsSnapshot() {
		return nil
	}
	l.derived.retryAborted()
	if err := p.rewind(l.LogEnd()); err != nil {
		return l.fail(fmt.Errorf("rebuild the producer state of %s: %w", l.Partition(), err))
	}
	return nil
}
