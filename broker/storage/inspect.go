package storage

import (
	"kvorum/broker/storage/internal/batchscan"
	"kvorum/internal/kafka"
)

// Inspect reads the entire batch that contains an offset, and records any corruption. Ordinary reads check only headers and leave checksum validation
// to the user of the records. Inspect returns nil if there is no such batch.
func (l *Log) Inspect(at kafka.Offset) error {
	if err := l.check(); err != nil {
		return err
	}
	l.appending.Lock() // Prevent a concurrent truncation.
	defer l.appending.Unlock()
	all := *l.segments.Load()
	for _, s := range all[max(floor(all, at), 0):] {
		found, err := s.inspect(at)
		switch {
		case batchscan.IsCorrupt(err):
			l.recordCorruption(s, err, at)
			return wireError(err)
		case found || err != nil:
			return l.searchFailed(err)
		}
	}
	return nil
}

// inspect implements Inspect for one segment. found is false if the segment ends before the offset.
func (s *segment) inspect(at kafka.Offset) (found bool, err error) {
	f, err := s.log.Acquire()
	if err != nil {
		return false, err
	}
	defer s.log.Release()
	size := s.size.Load()
	h, found, err := s.seek(f, at, size, true)
	if err != nil || !found {
		return false, err
	}
	w := batchscan.Batches(f, s.log.Name())
	if h, err = w.Next(h.Position, size); err == nil {
		err = w.CheckCRC(h)
	}
	return true, err
}

// AfterCorruption returns the first readable offset after the corrupt offset at, or the log end offset if there is none. It uses an exponential search
// followed by a binary search, so it may skip intact records between two corrupt ranges.
func (l *Log) AfterCorruption(at kafka.Offset) kafka.Offset {
	good := l.LogEnd()
	for step := kafka.Offset(1); at+step < good; step *= 2 {
		if l.Inspect(at+step) == nil {
			good = at + step
			break
		}
		at += step
	}
	for at+1 < good {
		if middle := at + (good-at)/2; l.Inspect(middle) == nil {
			good = middle
		} else {
			at = middle
		}
	}
	return good
}
