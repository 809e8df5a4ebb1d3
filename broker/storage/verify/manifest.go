package verify

import (
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"

	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/internal/editlog"
	"kvorum/broker/storage/internal/importer"
	"kvorum/broker/storage/internal/index"
	"kvorum/broker/storage/internal/journal"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/internal/manifest"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
)

// LogDir verifies the files of one log directory. It can run on a directory that no broker has open.
type LogDir struct {
	fs      vfs.FS
	path    string
	journal *journal.Journal
}

// OpenLogDir reads the journal of a log directory.
func OpenLogDir(fs vfs.FS, path string) (*LogDir, error) {
	j, err := journal.Read(fs, path)
	return &LogDir{fs, path, j}, err
}

// Files checks the files that belong to the log directory itself. It writes nothing, and returns an error only for I/O failures.
func (d *LogDir) Files() ([]Defect, error) {
	fs, dir := d.fs, d.path
	names, err := fs.List(dir)
	if err != nil {
		return nil, err
	}
	slices.Sort(names)
	v := &verifier{fs: fs, dir: dir}
	later, err := journal.Read(fs, dir) // A running broker writes the journal, and removes a log from it before it renames the directory.
	if err != nil {
		return nil, err
	}
	marked := slices.ContainsFunc(names, sidecar.ReleaseMark.Matches)
	if j := later; j.Condition == editlog.Damaged && d.journal.Condition == editlog.Damaged || j.Condition == editlog.Absent && marked && !j.Foreign {
		v.found(sidecar.Journal.Name, 0, kafka.NoOffset, errors.New("file is missing or corrupt"))
	}
	for _, name := range slices.Sorted(slices.Values(d.journal.Logs())) {
		_, listed := later.Log(name)
		if _, exists := slices.BinarySearch(names, name); listed && !exists && !d.journal.Foreign {
			v.found(name, 0, kafka.NoOffset, errors.New("the partition directory is missing"))
		}
	}
	for _, id := range slices.Sorted(slices.Values(journal.Value{Journal: later, Key: sidecar.SetAsideCopies}.Names())) {
		name := sidecar.SetAsideRecords.With(id)
		if _, err := fs.Stat(fs.PathJoin(dir, name)); errors.Is(err, os.ErrNotExist) && !slices.Contains(names, name) {
			v.found(name, 0, kafka.NoOffset, errors.New("file is missing"))
		}
	}
	for _, name := range checkpoint.OffsetFiles {
		_, err := checkpoint.LoadOffsets(fs, fs.PathJoin(dir, name), d.journal.File)
		if err := v.foundIfCorrupt(name, err); err != nil {
			return nil, err
		}
	}
	v.unexplained(names)
	for _, name := range names {
		if strings.HasSuffix(name, "-delete") || strings.HasSuffix(name, "-stray") {
			if err := d.removedLog(v, name); err != nil && !errors.Is(err, os.ErrNotExist) { // A running broker may have removed the directory.
				return nil, err
			}
		}
	}
	return v.report.Findings, nil
}

// removedLog checks the manifest of a deleted or stray log, which has its description.
func (d *LogDir) removedLog(v *verifier, name string) error {
	removed, _, err := d.newVerifier(d.fs.PathJoin(d.path, name), 0)
	if err != nil || !removed.manifest.IsLost() && removed.manifest.Description(name) != importer.CorruptDescription {
		return err
	}
	later, err := journal.Read(d.fs, d.path) // A running broker drops the expectation before it removes the files.
	if _, gone := d.fs.Stat(removed.dir); err == nil && gone == nil && later.Expectation(name) == d.journal.Expectation(name) {
		v.found(d.fs.PathJoin(name, sidecar.Manifest.Name), 0, kafka.NoOffset,
			errors.New("the description is missing or corrupt, which no scrub repairs: the broker keeps the log as a stray until you adopt or delete it"))
	}
	return err
}

// newVerifier returns the verifier of a partition directory, and the sorted names of the directory's files.
func (d *LogDir) newVerifier(dir string, recoveryPoint kafka.Offset) (*verifier, []string, error) {
	names, err := d.fs.List(dir)
	if err != nil {
		return nil, nil, err
	}
	slices.Sort(names)
	name := d.fs.PathBase(dir)
	var expected manifest.Expectation
	if _, listed := d.journal.Log(name); (listed || strings.HasSuffix(name, "-delete")) && !d.journal.Foreign {
		expected = d.journal.Expectation(name)
	}
	m, err := importer.Load(importer.Source{
		FS: d.fs, Dir: dir, Names: names, Expected: expected, Clean: recoveryPoint == math.MaxInt64, Flushed: recoveryPoint > 0,
		Visited: d.journal.Outdates(names),
	})
	if err != nil {
		return nil, nil, err
	}
	m.IgnoreReplaced()
	return &verifier{logDir: d, fs: d.fs, dir: dir, manifest: m, recoveryPoint: recoveryPoint, open: map[kafka.ProducerID]bool{}}, names, nil
}

// stillTrue reports whether a condition also holds for the current manifest. A running broker may have changed the files since the manifest was read.
func (v *verifier) stillTrue(condition func(*manifest.Manifest) bool) bool {
	if !condition(v.manifest) {
		return false
	}
	again, _, err := v.logDir.newVerifier(v.dir, v.recoveryPoint)
	return err != nil || condition(again.manifest)
}

// checkGap reports a gap between two offsets that the manifest does not explain. A power loss can shorten a rolled segment, and recovery then ends the log
// there.
func (v *verifier) checkGap(name string, position int64, from, to kafka.Offset) {
	if to > from && v.stillTrue(func(m *manifest.Manifest) bool {
		origin, _ := m.Origin()
		state, _ := m.Deletions()
		return origin == manifest.Own && to > max(m.SparseEnd(), state.Start) && !m.Has(manifest.Rolled, to)
	}) {
		v.found(name, position, from, fmt.Errorf("%w: offsets %d to %d are missing", batch.ErrCorrupt, from, to-1))
	}
}

// foundIfCorrupt adds a finding for an error about the content of a checkpoint, and returns any other error.
func (v *verifier) foundIfCorrupt(name string, err error) error {
	if !errors.Is(err, checkpoint.ErrCorrupt) {
		return err
	}
	v.found(name, 0, kafka.NoOffset, err)
	return nil
}

// partitionFiles checks the files that belong to no segment, and reports those that the manifest shows to be missing.
func (v *verifier) partitionFiles(names []string) error {
	missing := func(name string) {
		if _, exists := slices.BinarySearch(names, name); !exists {
			v.found(name, 0, kafka.NoOffset, errors.New("file is missing"))
		}
	}
	if v.stillTrue((*manifest.Manifest).IsLost) {
		v.found(sidecar.Manifest.Name, 0, kafka.NoOffset, errors.New("file is missing, corrupt or older than the journal expects"))
	}
	for _, base := range v.manifest.All(manifest.Listed) {
		name := logfile.Name(base, logfile.Log)
		if _, err := v.fs.Stat(v.fs.PathJoin(v.dir, name)); err != nil && v.stillTrue(func(m *manifest.Manifest) bool { return m.Has(manifest.Listed, base) }) {
			missing(name)
		}
	}
	for i, base := range logfile.Offsets(names, logfile.Log) {
		if i > 0 && v.manifest.HasSnapshot(base) {
			missing(logfile.Name(base, logfile.Snapshot))
		}
	}
	if closed, ok := v.manifest.Closed(v.end); ok && closed.HasSnapshot && len(logfile.Offsets(names, logfile.Snapshot)) == 0 {
		missing(logfile.Name(v.end, logfile.Snapshot))
	}
	if v.hasRecorded && checkpoint.Revision(v.manifest.File, checkpoint.EpochsFile) > 0 {
		missing(checkpoint.EpochsFile)
	}
	_, err := checkpoint.LoadEpochs(v.fs, v.dir, v.manifest.File)
	if err := v.foundIfCorrupt(checkpoint.EpochsFile, err); err != nil {
		return err
	}
	if id, ok := v.manifest.TopicID(); ok {
		return v.foundIfCorrupt(checkpoint.PartitionMetadata, checkpoint.CheckTopicID(v.fs, v.dir, id))
	}
	if name := checkpoint.PartitionMetadata; slices.Contains(names, name) {
		return v.checkFile(name, func(data []byte) error { _, err := checkpoint.ParseTopicID(name, data); return err })
	}
	return nil
}

// recorded compares a segment and its indexes with the manifest. It skips the files that already have a finding.
func (v *verifier) recorded(base kafka.Offset) error {
	name := logfile.Name(base, logfile.Log)
	info, err := v.fs.Stat(v.fs.PathJoin(v.dir, name))
	e, ok := v.manifest.Segment(base)
	if err != nil || !ok || !e.Sealed && e.Size != info.Size() {
		return err
	}
	v.hasRecorded = v.hasRecorded || e.Size > 0
	if err := e.CheckSize(info.Size()); err != nil {
		v.foundChanged(base, e, name, err)
	}
	sums := []index.Sum{e.Offsets, e.Times, e.Aborted}
	for i, suffix := range []string{logfile.Index, logfile.TimeIndex, logfile.TxnIndex} {
		name := logfile.Name(base, suffix)
		data, err := logfile.Read(v.fs, v.fs.PathJoin(v.dir, name))
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
		if err := sums[i].Check("the file", data); err != nil {
			v.foundChanged(base, e, name, err)
		}
	}
	return nil
}

// foundChanged reports a file that does not match a segment's entry, unless a running broker has replaced that entry concurrently.
func (v *verifier) foundChanged(base kafka.Offset, e manifest.Segment, name string, cause error) {
	if !v.stillTrue(func(m *manifest.Manifest) bool { now, _ := m.Segment(base); return now == e }) {
		return
	}
	if path := v.fs.PathJoin(v.dir, name); !slices.ContainsFunc(v.report.Findings, func(f Defect) bool { return f.File == path }) {
		v.found(name, 0, kafka.NoOffset, cause)
	}
}

// trackTransactions notes the abort markers that end a transaction with records.
func (v *verifier) trackTransactions(b batch.View) {
	id := b.ProducerID()
	if b.Transactional() && !b.Control() && b.Count() > 0 {
		v.open[id] = true
	} else if b.Control() && v.open[id] {
		if marker, ok, _ := b.EndTxn(); ok && !marker.Commit {
			v.aborts = append(v.aborts, b.LastOffset())
		}
		delete(v.open, id)
	}
}

// transactionIndex checks that a segment's transaction index has an entry for each of those markers. That needs no checksum.
func (v *verifier) transactionIndex(base kafka.Offset) error {
	name, aborts := logfile.Name(base, logfile.TxnIndex), v.aborts
	v.aborts = nil
	data, err := logfile.Read(v.fs, v.fs.PathJoin(v.dir, name))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	list, err := index.ParseAborted(data, base)
	for _, a := range list {
		if len(aborts) > 0 && aborts[0] == a.Last {
			aborts = aborts[1:]
		}
	}
	if err != nil {
		v.found(name, 0, kafka.NoOffset, err)
	} else if len(aborts) > 0 {
		v.found(name, 0, aborts[0], fmt.Errorf("%w: an aborted transaction has no entry", index.ErrCorrupt))
	}
	return nil
}
