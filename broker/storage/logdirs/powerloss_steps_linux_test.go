package logdirs

import (
	"fmt"
	"strings"

	"kvorum/broker/storage"
	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/wal"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// modelStep is an operation of the crash model, with its relative frequency.
type modelStep struct {
	name   string
	weight int
	do     func(*crashModel, *modelPartition) error
}

var modelSteps = []modelStep{
	{"append", 45, func(m *crashModel, p *modelPartition) error { return m.append(p, m.random.IntN(1500)) }},
	{"append a large batch", 1, func(m *crashModel, p *modelPartition) error { return m.append(p, 256<<10) }},
	{"complete the flush", 30, func(_ *crashModel, p *modelPartition) error { return p.log.CompleteFlush() }},
	{"advance the high watermark", 4, (*crashModel).advanceHighWatermark},
	{"change the leader", 2, func(_ *crashModel, p *modelPartition) error { p.epoch++; return nil }},
	{"roll", 4, func(_ *crashModel, p *modelPartition) error { return p.log.Roll(testNow) }},
	{"truncate", 4, (*crashModel).truncate},
	{"delete records", 1, (*crashModel).deleteRecords},
	{"delete and create again", 1, (*crashModel).recreate},
	{"delete and restore", 1, (*crashModel).deleteAndRestore},
	{"move", 1, (*crashModel).move},
	{"change flush.messages", 1, (*crashModel).changeFlushMessages},
	{"checkpoint the write-ahead log", 3, (*crashModel).checkpointWAL},
	{"drain the write-ahead log", 1, (*crashModel).drainWAL},
	{"flush in the background", 3, (*crashModel).flushInBackground},
	{"checkpoint the offsets", 2, (*crashModel).checkpointOffsets},
	{"compact", 2, func(m *crashModel, _ *modelPartition) error {
		m.dirs.Cleaner.cleanDirtiest(m.t.Context(), m.t.Context())
		return nil
	}},
	{"delete files", 1, func(m *crashModel, _ *modelPartition) error { m.dirs.deleter.deleteDue(); return nil }},
	{"restart cleanly", 1, (*crashModel).restart},
}

// step runs a random operation on a random partition.
func (m *crashModel) step() error {
	total := 0
	for _, s := range modelSteps {
		total += s.weight
	}
	p, i := m.partitions[m.random.IntN(len(m.partitions))], 0
	for draw := m.random.IntN(total); draw >= modelSteps[i].weight; i++ {
		draw -= modelSteps[i].weight
	}
	return m.apply(modelSteps[i], p)
}

func (m *crashModel) apply(s modelStep, p *modelPartition) error {
	m.note("%s (%d records, %d acknowledged): %s", p.name, len(p.records), p.acknowledged, s.name)
	if err := s.do(m, p); err != nil || m.fs.Killed() {
		return err
	}
	for _, p := range m.partitions {
		p.acknowledge()
	}
	return nil
}

// append appends one record as a leader or as a follower.
func (m *crashModel) append(p *modelPartition, size int) (err error) {
	m.counter++
	r := modelRecord{key: fmt.Sprint(m.random.IntN(4)), value: fmt.Sprint(m.counter, strings.Repeat(".", size)), epoch: p.epoch}
	b := batch.NewBuilder(batch.Compression{})
	b.Add(testNow, []byte(r.key), []byte(r.value))
	p.records = append(p.records, r)
	if m.random.IntN(2) == 0 {
		_, err = p.log.AppendLeader(b.AppendTo(nil, 0, 0), p.epoch, storage.AppendOptions{NowMs: testNow})
	} else {
		_, err = p.log.AppendFollower(b.AppendTo(nil, kafka.Offset(len(p.records)-1), p.epoch), testNow)
	}
	if err == nil && !p.lazy && !p.flushes { // The first flush also covers the records from before the config change.
		err = p.log.CompleteFlush()
		p.flushes = true
	}
	return err
}

// between returns a random offset from low to high, inclusive.
func (m *crashModel) between(low, high kafka.Offset) kafka.Offset {
	return low + kafka.Offset(m.random.Int64N(int64(high-low)+1))
}

func (m *crashModel) advanceHighWatermark(p *modelPartition) error {
	p.highWatermark = m.between(p.highWatermark, p.acknowledged)
	p.log.SetHighWatermark(p.highWatermark)
	return nil
}

func (m *crashModel) truncate(p *modelPartition) error {
	to := m.between(p.highWatermark, kafka.Offset(len(p.records)))
	m.note("  to offset %d", to)
	p.acknowledged = min(p.acknowledged, to)
	if err := p.log.TruncateTo(to); err != nil || m.fs.Killed() {
		return err
	}
	p.records = p.records[:to]
	p.epoch++
	return nil
}

func (m *crashModel) deleteRecords(p *modelPartition) error {
	p.start = m.between(p.start, p.highWatermark)
	_, err := m.dirs.DeleteRecords(p.name, p.start)
	m.dirs.Retention.apply(m.t.Context())
	return err
}

func (m *crashModel) recreate(p *modelPartition) error {
	p.deleting = true
	if err := m.dirs.Delete(p.name); err != nil || m.fs.Killed() {
		return err
	}
	*p = *m.newPartition(p.name)
	return m.create(p)
}

func (m *crashModel) deleteAndRestore(p *modelPartition) error {
	if p.acknowledged == 0 { // A log without records is not retained.
		return nil
	}
	const hourMs = 3_600_000
	p.deleting = true
	if err := m.dirs.DeleteAndRetain(hourMs, RetainedLog{Topic: p.name.Topic, TopicID: p.topic, Partitions: 1}); err != nil || m.fs.Killed() {
		return err
	}
	p.deleting = false
	err := m.recover(p)
	p.deleting = m.fs.Killed() // The retained log has not been fsynced, so a power loss during the restore may complete the deletion.
	return err
}

// move moves a log to the other log directory.
func (m *crashModel) move(p *modelPartition) error {
	m.dirs.createPendingDirs(m.t.Context(), func() {})
	p.movingTo = dirA
	if current, _ := m.dirs.DirectoryOf(p.name); current == dirA {
		p.movingTo = dirB
	}
	if err := m.dirs.Moves.Begin(p.name, p.movingTo); err != nil {
		return err
	}
	future, err := m.dirs.Moves.Future(p.name)
	for err == nil && future.LogEnd() < p.log.LogEnd() {
		var data []byte
		if data, err = readBatches(p.log, future.LogEnd()); err == nil {
			_, err = future.AppendFollower(data, testNow)
		}
	}
	if err != nil {
		return err
	}
	if p.log, err = m.dirs.Moves.Finish(p.name); err == nil {
		p.log.SetHighWatermark(p.highWatermark)
	}
	return err
}

func (m *crashModel) changeFlushMessages(p *modelPartition) error {
	p.lazy, p.flushes = !p.lazy, false
	p.log.SetConfig(p.config())
	return nil
}

func (m *crashModel) flushInBackground(p *modelPartition) error {
	if !m.dirs.unflushed[p.log] {
		return nil
	}
	delete(m.dirs.unflushed, p.log)
	return p.log.Flush()
}

func (m *crashModel) checkpointOffsets(*modelPartition) error {
	for _, name := range []string{checkpoint.HighWatermark, checkpoint.RecoveryPoint, checkpoint.LogStart} {
		m.dirs.checkpointAll(name)
	}
	return nil
}

func (m *crashModel) restart(*modelPartition) error {
	err := m.dirs.Close(1)
	if m.dirs = nil; err != nil || m.fs.Killed() {
		return err
	}
	return m.start()
}

func (m *crashModel) checkpointWAL(p *modelPartition) error { return m.walOf(p).Checkpoint(nil) }

// drainWAL does what a broker does when a disk is briefly low on space.
func (m *crashModel) drainWAL(p *modelPartition) error {
	if err := m.walOf(p).Drain(); err != nil {
		return err
	}
	return m.walOf(p).Resume()
}

func (m *crashModel) walOf(p *modelPartition) *wal.WAL { return m.dirs.partitions[p.name].parent.wal }
