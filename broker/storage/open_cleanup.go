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
	found, err := l.list()
	if err != nil {
		return nil, err
	}
	swaps, err := l.removeUnfinishedSwaps(found)
	if err != nil {
		return nil, err
	}
	names, err := l.removeEach(found, isTemporary)
	if err != nil {
		return nil, err
	}
	if err := l.loadManifest(names); err != nil {
		return nil, err
	}
	if names, err = l.finishRetention(names); err != nil {
		return nil, err
	}
	if err := errors.Join(l.finishSwap(names, swaps), l.finishSplit(names)); err != nil {
		return nil, err
	}
	if names, err = l.list(); err != nil {
		return nil, err
	}
	l.dir.manifest.EndReplacement(l.wasReplaced(names))
	if names, err = l.removeOrphans(names); err != nil || l.options.Clean && slices.Equal(names, found) {
		return names, err
	}
	return names, l.dir.Sync() // It precedes the next write of the manifest.
}

// wasReplaced reports whether the manifest's replacement has taken place, because the merged segments are gone or the file has its new size. Otherwise the
// files must still match their old entries.
func (l *loader) wasReplaced(names []string) bool {
	r, ok := l.dir.manifest.Replacement()
	merged := func(base kafka.Offset) bool { return r.Base < base && base < r.End }
	if !ok || slices.ContainsFunc(logfile.Offsets(names, logfile.Log), merged) {
		return false
	}
	info, err := l.dir.FS.Stat(l.dir.At(logfile.Name(r.Base, logfile.Log)))
	return err == nil && info.Size() == r.Size || slices.ContainsFunc(l.dir.manifest.All(manifest.Listed), merged)
}

// list returns the sorted names of the directory's files.
func (l *loader) list() ([]string, error) {
	names, err := l.dir.FS.List(l.dir.Path)
	slices.Sort(names)
	return names, err
}

// hasFile reports whether sorted names include the file with an offset and a suffix.
func hasFile(names []string, at kafka.Offset, suffix string) bool {
	_, found := slices.BinarySearch(names, logfile.Name(at, suffix))
	return found
}

// removeEach removes the selected files, and returns the other names.
func (l *loader) removeEach(names []string, selects func(name string) bool) (kept []string, err error) {
	for _, name := range names {
		if selects(name) {
			err = errors.Join(err, l.dir.FS.Remove(l.dir.At(name)))
		} else {
			kept = append(kept, name)
		}
	}
	return kept, err
}

// finishRetention removes the segments whose removal a crash has undone. It requires the segment that followed them, which shows that the manifest describes
// these files.
func (l *loader) finishRetention(names []string) ([]string, error) {
	end := l.dir.manifest.RemovedEnd()
	if !hasFile(names, end, logfile.Log) {
		return names, nil
	}
	return l.removeEach(names, func(name string) bool {
		base, suffix, _ := logfile.Parse(name)
		return suffix == logfile.Log && base < end
	})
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

// isTemporary reports whether a file is deleted or unfinished.
func isTemporary(name string) bool {
	_, suffix, ok := logfile.Parse(name)
	return strings.HasSuffix(name, logfile.Temporary) ||
		ok && (strings.HasSuffix(suffix, logfile.Cleaned) || strings.HasSuffix(suffix, logfile.Deleted) && !importer.Obsolete(name))
}

// finishSwap removes the segments that the .swap files replace, and then removes the .swap suffix.
func (l *loader) finishSwap(names, swaps []string) error {
	first, end := kafka.Offset(math.MaxInt64), kafka.Offset(0)
	for _, base := range logfile.Offsets(swaps, logfile.Log+logfile.Swap) {
		next, err := l.swapEnd(base)
		if err != nil {
			return err
		}
		first, end = min(first, base), max(end, next)
	}
	_, err := l.removeEach(names, func(name string) bool {
		base, suffix, _ := logfile.Parse(name)
		return segmentFile(suffix) && first <= base && base < end
	})
	if err != nil {
		return err
	}
	// After a crash, this function again removes every segment file in the range of the remaining .log.swap files. In ascending order, the only renamed file in
	// that range is an offset index, which is rebuilt.
	for _, name := range swaps {
		if err := l.dir.FS.Rename(l.dir.At(name), l.dir.At(strings.TrimSuffix(name, logfile.Swap))); err != nil {
			return err
		}
	}
	return nil
}

// swapEnd returns the offset up to which the .log.swap file at a base offset replaces the segments. Only another program's swap has to be read for that.
func (l *loader) swapEnd(base kafka.Offset) (kafka.Offset, error) {
	if r, ok := l.dir.manifest.Replacement(); ok && r.Base == base {
		return r.End, nil
	}
	end := base // Only the last batch counts, because no checksum covers the offsets.
	err := l.eachHeader(logfile.Name(base, logfile.Log+logfile.Swap), func(h batchscan.Header) { end = h.Last + 1 })
	// The last offset can be wrong too. Release 0.10.0 unlists the later segments that it replaces before it creates a .swap file, so a listed one must stay.
	listed := l.dir.manifest.All(manifest.Listed)
	if i, _ := slices.BinarySearch(listed, base+1); i < len(listed) {
		end = min(end, listed[i])
	}
	return end, err
}

// eachHeader calls visit for each batch of a segment file. It returns an error at the first invalid header.
func (l *loader) eachHeader(name string, visit func(batchscan.Header)) error {
	for h, err := range batchscan.EachInFile(l.dir.FS, l.dir.At(name), 0) {
		if err != nil {
			return err
		}
		visit(h)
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
func (l *loader) removeOrphans(names []string) ([]string, error) {
	logs := logfile.Offsets(names, logfile.Log)
	return l.removeEach(names, func(name string) bool {
		base, suffix, ok := logfile.Parse(name)
		if suffix == logfile.TxnIndex && l.dir.manifest.Has(manifest.Listed, base) && len(logs) > 0 && base < logs[len(logs)-1] {
			return false // If the segment is missing and cannot be repaired, only this file has the outcome of its transactions.
		}
		return segmentFile(suffix) && !hasFile(names, base, logfile.Log) || ok && sidecar.ProducerHistory.Matches(name) && !hasFile(names, base, logfile.Snapshot)
	})
}
