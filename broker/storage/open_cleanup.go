package storage

import (
	"errors"
	"math"
	"slices"
	"strings"
	"syscall"

	"kvorum/broker/storage/internal/batchscan"
	"kvorum/broker/storage/internal/importer"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/internal/manifest"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
)

// completeInterruptedOps completes the file operations that a crash interrupted, and returns the remaining file names
// (LogLoader.removeTempFilesAndCollectSwapFiles and the steps after it). It finishes deletions, discards unfinished compactions, and swaps in the
// output of finished compactions. After an unclean shutdown it always fsyncs the directory, because a killed process may have removed or renamed a file
// without making that durable.
func (l *loader) completeInterruptedOps() ([]string, error) {
	names, err := l.dir.FS.List(l.dir.Path)
	if err != nil {
		return nil, err
	}
	swaps, err := l.removeUnfinishedSwaps(names)
	if err != nil {
		return nil, err
	}
	names, changed, err := l.removeTempFiles(names)
	if err != nil {
		return nil, err
	}
	if err := l.loadManifest(names); err != nil {
		return nil, err
	}
	removed, err := l.finishRetention(names)
	if err != nil {
		return nil, err
	}
	changed = changed || removed
	if len(swaps) > 0 {
		changed = true
		if err := l.finishSwap(swaps); err != nil {
			return nil, err
		}
	}
	if names, err = l.dir.FS.List(l.dir.Path); err != nil {
		return nil, err
	}
	orphans, err := l.removeOrphans(names)
	if err != nil || !changed && !orphans && l.options.Clean {
		return names, err
	}
	if err := l.dir.Sync(); err != nil {
		return nil, err
	}
	return l.dir.FS.List(l.dir.Path)
}

// finishRetention removes the segments whose removal a crash has undone. It requires the segment that followed them, which shows that the manifest describes
// these files.
func (l *loader) finishRetention(names []string) (changed bool, err error) {
	bases := logfile.Offsets(names, logfile.Log)
	n, followed := slices.BinarySearch(bases, l.dir.manifest.RemovedEnd())
	if !followed {
		return false, nil
	}
	for _, base := range bases[:n] {
		err = errors.Join(err, l.dir.Remove(logfile.Name(base, logfile.Log)))
	}
	return n > 0, err
}

// removeUnfinishedSwaps durably removes the .swap files of a compaction that crashed while it renamed its .cleaned files, and returns the other .swap files.
// It must precede the removal of the .cleaned files, which are the only evidence that the compaction was unfinished.
func (l *loader) removeUnfinishedSwaps(names []string) (finished []string, err error) {
	var cleaned []kafka.Offset
	for _, name := range names {
		if base, suffix, ok := logfile.Parse(name); ok && strings.HasSuffix(suffix, logfile.Cleaned) {
			cleaned = append(cleaned, base)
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
			err = l.dir.FS.Remove(l.dir.At(name))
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
	return finished, l.dir.Sync()
}

// isUnfinishedSwap reports whether the .swap files at a base offset belong to a rewrite that still has .cleaned files. cleaned lists the base offsets of
// those files, and logs lists the existing segments.
//
// Apache Kafka discards all .swap files at or after the first .cleaned file, because it may split a segment into several. But a .cleaned file may be left over
// from an unrelated rewrite, and the .swap files may be the only copy of their records. They count as part of a split only if the segment before them still
// has their first batch, and an earlier part of that segment is a .cleaned file.
func (l *loader) isUnfinishedSwap(base kafka.Offset, cleaned, logs []kafka.Offset) (bool, error) {
	if slices.Contains(cleaned, base) {
		return true, nil
	}
	i, exists := slices.BinarySearch(logs, base)
	if exists || i == 0 || !slices.ContainsFunc(cleaned, func(at kafka.Offset) bool { return logs[i-1] <= at && at < base }) {
		return false, nil
	}
	found := false
	err := l.eachHeader(logfile.Name(logs[i-1], logfile.Log), func(h batchscan.Header) { found = found || h.Base == base })
	if found || batchscan.IsCorrupt(err) || errors.Is(err, syscall.EIO) { // If damage hides the batch, the .swap files count as finished.
		return found, nil
	}
	return false, err
}

// removeTempFiles removes deleted and unfinished files, and returns the other names.
func (l *loader) removeTempFiles(names []string) (kept []string, changed bool, err error) {
	for _, name := range names {
		_, suffix, ok := logfile.Parse(name)
		if strings.HasSuffix(name, logfile.Temporary) ||
			ok && (strings.HasSuffix(suffix, logfile.Cleaned) || strings.HasSuffix(suffix, logfile.Deleted) && !importer.Obsolete(name)) {
			changed = true
			err = errors.Join(err, l.dir.FS.Remove(l.dir.At(name)))
			continue
		}
		kept = append(kept, name)
	}
	return kept, changed, err
}

// finishSwap removes the segments that the .swap files replace, and then removes the .swap suffix.
func (l *loader) finishSwap(swaps []string) error {
	first, end, listed := kafka.Offset(math.MaxInt64), kafka.Offset(0), l.dir.manifest.All(manifest.Listed)
	for _, name := range swaps {
		base, suffix, _ := logfile.Parse(name)
		if suffix != logfile.Log+logfile.Swap {
			continue
		}
		next := base // Only the last batch counts, because no checksum covers the offsets.
		if err := l.eachHeader(name, func(h batchscan.Header) { next = h.Last + 1 }); err != nil {
			return err
		}
		// The last offset can be wrong too. A rewrite unlists the later segments that it replaces before it creates a .swap file, so a listed one must stay.
		if i, _ := slices.BinarySearch(listed, base+1); i < len(listed) {
			next = min(next, listed[i])
		}
		first, end = min(first, base), max(end, next)
	}
	names, err := l.dir.FS.List(l.dir.Path)
	if err != nil {
		return err
	}
	for _, name := range names {
		base, suffix, ok := logfile.Parse(name)
		if !ok || base < first || base >= end || !segmentFile(suffix) {
			continue
		}
		if err := l.dir.FS.Remove(l.dir.At(name)); err != nil {
			return err
		}
	}
	// After a crash, this function again removes every segment file in the range of the remaining .log.swap files. In ascending order, the only renamed file in
	// that range is an offset index, which is rebuilt.
	for _, name := range slices.Sorted(slices.Values(swaps)) {
		if err := l.dir.FS.Rename(l.dir.At(name), l.dir.At(strings.TrimSuffix(name, logfile.Swap))); err != nil {
			return err
		}
	}
	return nil
}

// eachHeader calls visit for each batch of a segment file. It returns an error at the first invalid header.
func (l *loader) eachHeader(name string, visit func(batchscan.Header)) error {
	f, err := l.dir.FS.Open(l.dir.At(name))
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	w := batchscan.Headers(f, l.dir.At(name))
	defer w.Release()
	for position := int64(0); position < info.Size(); {
		h, err := w.Next(position, info.Size())
		if err != nil {
			return err
		}
		visit(h)
		position = h.End()
	}
	return nil
}

func segmentFile(suffix string) bool {
	switch suffix {
	case logfile.Log, logfile.Index, logfile.TimeIndex, logfile.TxnIndex:
		return true
	}
	return false
}

// removeOrphans removes indexes whose log file is missing, and history files whose snapshot is missing.
func (l *loader) removeOrphans(names []string) (changed bool, err error) {
	exists := make(map[string]bool, len(names))
	for _, name := range names {
		exists[name] = true
	}
	logs := logfile.Offsets(names, logfile.Log)
	for _, name := range names {
		base, suffix, ok := logfile.Parse(name)
		if suffix == logfile.TxnIndex && l.dir.manifest.Has(manifest.Listed, base) && len(logs) > 0 && base < logs[len(logs)-1] {
			continue // If the segment is missing and cannot be repaired, only this file has the outcome of its transactions.
		}
		if segmentFile(suffix) && !exists[logfile.Name(base, logfile.Log)] ||
			ok && sidecar.ProducerHistory.Matches(name) && !exists[logfile.Name(base, logfile.Snapshot)] {
			changed = true
			err = errors.Join(err, l.dir.FS.Remove(l.dir.At(name)))
		}
	}
	return changed, err
}
