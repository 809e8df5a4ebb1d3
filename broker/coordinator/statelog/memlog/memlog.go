// Package memlog provides an in-memory partition with fault injection. Coordinator tests use it in place of broker/replica.
package memlog

import (
	"context"
	"slices"
	"sync"
	"testing"

	"kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// Log is a partition across all leader epochs.
type Log struct {
	// MaxBytes is the maximum batch size.
	MaxBytes int
	// If Gate is not nil, each append sends on Entered and then waits to receive from Gate.
	Entered, Gate chan struct{}
	// If Loading is not nil, reads block until it is closed.
	Loading chan struct{}

	t  testing.TB
	mu sync.Mutex
	// changed is closed and replaced when the high watermark or the leader changes.
	changed   chan struct{}
	batches   []batch.View
	versions  []int16 // transaction versions of the appends
	end, hw   kafka.Offset
	epoch     kafka.LeaderEpoch
	held      bool // whether the high watermark is frozen
	appendErr error
	passes    int // appends that succeed before appendErr takes effect
	corrupt   kafka.Offset
}

// New returns an empty log that accepts batches of up to 1 MiB and commits appends immediately.
func New(t testing.TB) *Log {
	return &Log{t: t, changed: make(chan struct{}), MaxBytes: 1 << 20, corrupt: kafka.NoOffset}
}

// Lead starts a new leader epoch and returns the leader's view of the log.
func (m *Log) Lead() *Led {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.epoch++
	m.wakeUp()
	return &Led{m, m.epoch}
}

func (m *Log) wakeUp() {
	close(m.changed)
	m.changed = make(chan struct{})
}

// Hold freezes the high watermark or, if held is false, advances it to the log end offset.
func (m *Log) Hold(held bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.held = held; !held {
		m.hw = m.end
		m.wakeUp()
	}
}

// SetHighWatermark sets a frozen high watermark.
func (m *Log) SetHighWatermark(hw kafka.Offset) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.hw = hw
	m.wakeUp()
}

// Fail makes appends fail with err. A nil error lets them succeed again.
func (m *Log) Fail(err error) { m.FailAfter(0, err) }

// FailAfter is like Fail but lets the next n appends succeed.
func (m *Log) FailAfter(n int, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.appendErr, m.passes = err, n
}

// Corrupt corrupts the batch that contains an offset, on all replicas.
func (m *Log) Corrupt(at kafka.Offset) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.corrupt = at
}

// Lose truncates up to n uncommitted batches from the end of the log, as a failover does. It also unfreezes the high watermark.
func (m *Log) Lose(n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for ; n > 0 && len(m.batches) > 0 && m.batches[len(m.batches)-1].BaseOffset() >= m.hw; n-- {
		m.batches, m.versions = m.batches[:len(m.batches)-1], m.versions[:len(m.versions)-1]
	}
	m.end = 0
	if n := len(m.batches); n > 0 {
		m.end = m.batches[n-1].EndOffset()
	}
	m.held, m.hw = false, m.end
	m.wakeUp()
}

// Count returns the number of batches and records.
func (m *Log) Count() (batches, records int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, b := range m.batches {
		records += int(b.Count())
	}
	return len(m.batches), records
}

// Committed returns the batches below the high watermark.
func (m *Log) Committed() []batch.View {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := 0
	for n < len(m.batches) && m.batches[n].EndOffset() <= m.hw {
		n++
	}
	return slices.Clone(m.batches[:n])
}

// Last returns the latest batch and the transaction version of its append.
func (m *Log) Last() (batch.View, int16) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.batches[len(m.batches)-1], m.versions[len(m.versions)-1]
}

// Led is a Log in one leader epoch. It implements statelog.Log.
type Led struct {
	*Log
	Epoch kafka.LeaderEpoch
}

// Start always returns 0.
func (l *Led) Start() kafka.Offset { return 0 }

// End implements statelog.Log.
func (l *Led) End() kafka.Offset {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.end
}

// HighWatermark implements statelog.Log.
func (l *Led) HighWatermark() (kafka.Offset, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.hw, l.check()
}

// MaxBatch implements statelog.Log.
func (l *Led) MaxBatch() int { return l.MaxBytes }

// Flushes implements statelog.Log.
func (l *Led) Flushes() bool { return false }

func (l *Led) check() error {
	if l.epoch != l.Epoch {
		return errcode.New(errcode.NotLeaderOrFollower, "current leader epoch is %d, not %d", l.epoch, l.Epoch)
	}
	return nil
}

// Append implements statelog.Log. It fails the test if the batch is malformed.
func (l *Led) Append(records []byte, o core.AppendOptions) (kafka.Offset, error) {
	if l.Gate != nil {
		l.Entered <- struct{}{}
		<-l.Gate
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.check(); err != nil {
		return 0, err
	}
	if l.appendErr != nil && l.passes == 0 {
		return 0, l.appendErr
	}
	l.passes = max(l.passes-1, 0)
	v, rest, err := batch.Next(append([]byte(nil), records...))
	if err != nil || len(rest) > 0 || v.CheckCRC() != nil || v.Size() > l.MaxBytes {
		l.t.Errorf("invalid append of %d bytes: %v, %d trailing bytes", len(records), err, len(rest))
	}
	if !v.Control() && v.BaseSequence() != 0 { // as in logs written by Apache Kafka 4.3.1
		l.t.Errorf("coordinator batch of producer %d has sequence %d, want 0", v.ProducerID(), v.BaseSequence())
	}
	first := l.end
	batch.Restamp(v, first, l.Epoch)
	l.batches, l.versions = append(l.batches, v), append(l.versions, o.TransactionVersion)
	l.end = v.EndOffset()
	if !l.held {
		l.hw = l.end
		l.wakeUp()
	}
	return first, nil
}

// Read implements statelog.Log.
func (l *Led) Read(dst []byte, from kafka.Offset, maxBytes int) ([]byte, error) {
	if l.Loading != nil {
		<-l.Loading
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.check(); err != nil {
		return dst, err
	}
	n := 0
	for _, b := range l.batches {
		if b.EndOffset() <= from {
			continue
		}
		bad := b.BaseOffset() <= l.corrupt && l.corrupt < b.EndOffset()
		if bad && n == 0 {
			return dst, errcode.New(errcode.CorruptMessage, "batch at offset %d is corrupt", b.BaseOffset())
		}
		if bad || n > 0 && n+len(b) > maxBytes {
			break
		}
		dst, n = append(dst, b...), n+len(b)
	}
	return dst, nil
}

// Repair implements statelog.Log. There is never another replica to repair from.
func (l *Led) Repair(_ context.Context, corrupt kafka.Offset) (kafka.Offset, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, b := range l.batches {
		if corrupt < b.EndOffset() {
			return b.EndOffset(), nil
		}
	}
	return l.end, nil
}

// WaitCommitted implements statelog.Log.
func (l *Led) WaitCommitted(ctx context.Context, upTo kafka.Offset) error {
	for {
		l.mu.Lock()
		err, hw, changed := l.check(), l.hw, l.changed
		l.mu.Unlock()
		if err != nil || hw >= upTo {
			return err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
