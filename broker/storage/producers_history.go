package storage

import (
	"errors"
	"math"

	"kvorum/broker/storage/internal/batchscan"
	"kvorum/broker/storage/internal/index"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/producer"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
)

// historyScanEntries is how many offset index entries before a snapshot are scanned if the snapshot
// has no history file. An entry covers one large batch or about index.interval.bytes of small
// batches, so the scan does not grow with the log.
const historyScanEntries = 64

// restoreBatches completes the producer state that was just loaded from the snapshot at an offset,
// so that retries of each producer's last five batches are recognized. Snapshots written by Apache
// Kafka or by an earlier release have no history file; the end of the log is scanned instead.
func (p *Producers) restoreBatches(at kafka.Offset) error {
	p.mu.Lock()
	lacks := p.state.LacksBatches()
	p.mu.Unlock()
	if !lacks || planted.Is(planted.SnapshotLastBatch) {
		return nil
	}
	var history []producer.Entry
	data, err := logfile.ReadChecked(p.log.dir.FS, p.log.dir.At(sidecar.ProducerHistory.At(at)), math.MaxInt64)
	if err == nil {
		history, err = p.log.dir.manifest.ParseHistory(at, data)
	}
	if errors.Is(err, errNotExist) || errors.Is(err, producer.ErrCorrupt) {
		history, err = p.scanBatches(at)
	}
	// Corruption below a snapshot is reported by the reads that encounter it. It must not keep the log offline.
	if err != nil && !batchscan.IsCorrupt(err) && !errors.Is(err, index.ErrCorrupt) {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.state.RestoreBatches(history)
	return nil
}

// scanBatches returns the producers of the last batches before an offset.
func (p *Producers) scanBatches(end kafka.Offset) ([]producer.Entry, error) {
	all := *p.log.segments.Load()
	last := floor(all, end-1)
	if last < 0 {
		return nil, nil
	}
	first, position, err := scanStart(all[:last+1], end)
	if err != nil {
		return nil, err
	}
	states := producer.New(all[first].base, p.log.options.ProducerExpirationMs)
	for _, s := range all[first : last+1] {
		if _, err := s.replay(states, position, s.base, end); err != nil {
			return nil, err
		}
		position = 0
	}
	return states.Entries(), nil
}

// scanStart returns the segment and the position that lie historyScanEntries index entries before an offset.
func scanStart(all []*segment, end kafka.Offset) (first int, position int64, err error) {
	first = len(all) - 1
	entry, err := all[first].offsets.Lookup(end - 1)
	for n := 0; n < historyScanEntries && err == nil; n++ {
		switch {
		case entry.Position > 0:
			entry, err = all[first].offsets.Before(entry.Position - 1)
		case first > 0:
			first--
			entry, err = all[first].offsets.Lookup(end - 1)
		}
	}
	return first, entry.Position, err
}
