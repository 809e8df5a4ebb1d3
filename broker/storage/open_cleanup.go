package storage

import (
	"errors"
	"math"
	"slices"
	"strings"

	"kvorum/broker/storage/internal/batchscan"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/internal/manifest"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// completeInterruptedOps completes the file operations that a crash interrupted, and returns the remaining file names
// (LogLoader.removeTempFilesAndCollectSwapFiles and the steps after it). It finishes deletions, discards unfinished compactions, and swaps in the
// output of finished compactions. After an unclean shutdown it always fsyncs the directory, because a killed process may have removed or renamed a file
// without making that durable.
func (l *Log) completeInterruptedOps() ([]string, error) {
	names, err := l.fs().List(l.dir)
	if err != nil {
		return nil, err
	}
	swaps, err := l.removeUnfinishedSwaps(names)
	if err != nil {
		return nil, err
	}
	changed, err := l.removeTempFiles(names)
	if err != nil {
		return nil, err
	}
	if len(swaps) > 0 {
		changed = true
		if err := l.finishSwap(swaps); err != nil {
			return nil, err
		}
	}
	if names, err = l.fs().List(l.dir); err != nil {
		return nil, err
	}
	if err := l.readList(names); err != nil {
		return nil, err
	}
	orphans, err := l.removeOrphans(names)
	if err != nil || !changed && !orphans && l.options.Clean {
		return names, err
	}
	if err := vfs.SyncDir(l.fs(), l.dir); err != nil {
		return nil, err
	}
	return l.fs().List(l.dir)
}

// removeUnfinishedSwaps durably removes the .swap files of a compaction that crashed while it renamed its .cleaned files, and returns the other .swap files.
// It must precede the removal of the .cleaned files, which are the only evidence that the compaction was unfinished.
func (l *Log) removeUnfinishedSwaps(names []string) (finished []string, err error) {
	cleaned := map[kafka.Offset]bool{}
	for _, name := range names {
		if base, suffix, ok := logfile.Parse(name); ok && strings.HasSuffix(suffix, logfile.Cleaned) {
			cleaned[base] = true
		}
	}
	logs := logfile.Offsets(names, logfile.Log)
	for _, name := range names {
		base, suffix, ok := logfile.Parse(name)
		if !ok || !strings.HasSuffix(suffix, logfile.Swap) {
			continue
		}
		unfinished, err := l.isUnfinishedSwap(base, cleaned, logs)
		if unfinished {
			err = l.fs().Remove(l.at(name))
		} else {
			finished = append(finished, name)
		}
		if err != nil {
			return nil, err
		}
	}
	if len(cleaned) == 0 {
		return finished, nil
	}
	return finished, vfs.SyncDir(l.fs(), l.dir)
}

// isUnfinishedSwap reports whether the .swap files at a base offset belong to a rewrite that still has .cleaned files. logs lists the existing segments.
//
// Apache Kafka assumes that for all .swap files after the first .cleaned file, because it may split a segment into several. But that file may be left over
// from an unrelated rewrite, and the .swap files may be the only copy of their records. They are part of a split only if the segment before them has a
// .cleaned file and contains their offset.
func (l *Log) isUnfinishedSwap(base kafka.Offset, cleaned map[kafka.Offset]bool, logs []kafka.Offset) (bool, error) {
	i, exists := slices.BinarySearch(logs, base)
	if cleaned[base] || exists || i == 0 || !cleaned[logs[i-1]] {
		return cleaned[base], nil
	}
	end, err := l.endOf(logfile.Name(logs[i-1], logfile.Log), logs[i-1])
	return err == nil && end > base, err
}

// removeTempFiles removes deleted and unfinished files.
func (l *Log) removeTempFiles(names []string) (changed bool, err error) {
	for _, name := range names {
		_, suffix, ok := logfile.Parse(name)
		_, holdsDeletions := parseDeletionsName(name)
		switch {
		case holdsDeletions, name == segmentListFile && l.options.Lost != nil, ok && (suffix == startSuffix || suffix == rollMarkerSuffix || suffix == corruptSuffix):
		case suffix == manifest.Suffix:
		case strings.HasSuffix(name, logfile.Temporary), ok && (strings.HasSuffix(suffix, logfile.Deleted) || strings.HasSuffix(suffix, logfile.Cleaned)):
			changed = true
			err = errors.Join(err, l.fs().Remove(l.at(name)))
		}
	}
	return changed, err
}

// finishSwap removes the segments that the .swap files replace, and then removes the .swap suffix.
func (l *Log) finishSwap(swaps []string) error {
	first, end := kafka.Offset(math.MaxInt64), kafka.Offset(0)
	var logs, indexes []string
	for _, name := range swaps {
		base, suffix, _ := logfile.Parse(name)
		if suffix != logfile.Log+logfile.Swap {
			indexes = append(indexes, name)
			continue
		}
		logs = append(logs, name)
		next, err := l.endOf(name, base)
		if err != nil {
			return err
		}
		first, end = min(first, base), max(end, next)
	}
	names, err := l.fs().List(l.dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		base, suffix, ok := logfile.Parse(name)
		if !ok || base < first || base >= end || !segmentFile(suffix) {
			continue
		}
		if err := l.fs().Remove(l.at(name)); err != nil {
			return err
		}
	}
	// While a .log.swap file exists, a repetition of this function would take the renamed indexes for old ones and remove them.
	for _, name := range slices.Concat(logs, indexes) {
		if err := l.fs().Rename(l.at(name), l.at(strings.TrimSuffix(name, logfile.Swap))); err != nil {
			return err
		}
	}
	return nil
}

// endOf returns the offset after the last batch of a segment file.
func (l *Log) endOf(name string, base kafka.Offset) (kafka.Offset, error) {
	f, err := l.fs().Open(l.at(name))
	if err != nil {
		return 0, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	w := batchscan.Headers(f, l.at(name))
	defer w.Release()
	end := base
	for position := int64(0); position < info.Size(); {
		h, err := w.Next(position, info.Size())
		if err != nil {
			return 0, err
		}
		position, end = h.End(), h.Last+1
	}
	return end, nil
}

func segmentFile(suffix string) bool {
	switch suffix {
	case logfile.Log, logfile.Index, logfile.TimeIndex, logfile.TxnIndex:
		return true
	}
	return false
}

// removeOrphans removes indexes whose log file is missing, and history files whose snapshot is missing.
func (l *Log) removeOrphans(names []string) (changed bool, err error) {
	exists := make(map[string]bool, len(names))
	for _, name := range names {
		exists[name] = true
	}
	logs := logfile.Offsets(names, logfile.Log)
	for _, name := range names {
		base, suffix, _ := logfile.Parse(name)
		if _, listed := slices.BinarySearch(l.list.bases, base); listed && suffix == logfile.TxnIndex && len(logs) > 0 && base < logs[len(logs)-1] {
			continue // If the segment is missing and cannot be repaired, only this file has the outcome of its transactions.
		}
		if segmentFile(suffix) && !exists[logfile.Name(base, logfile.Log)] || suffix == logfile.History && !exists[logfile.Name(base, logfile.Snapshot)] {
			changed = true
			err = errors.Join(err, l.fs().Remove(l.at(name)))
		}
	}
	return changed, err
}
