// Package journal defines the state of one log directory as the entries of an edit log (docs/internals/formats/manifest.md). Package logdirs decides when an
// entry changes and when it must be durable.
package journal

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/internal/editlog"
	"kvorum/broker/storage/internal/importer"
	"kvorum/broker/storage/internal/manifest"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
	"kvorum/internal/release"
	"kvorum/internal/vfs"
)

// Journal is the journal of one log directory. It is safe for concurrent use.
type Journal struct {
	*editlog.File
	// Condition is the state in which the file was found.
	Condition editlog.Condition
	// Foreign is true if Apache Kafka or an earlier release wrote the logs last. ByKafka is true in the first case.
	Foreign, ByKafka bool
	// HasInventory is true if Logs is known to be complete.
	HasInventory bool
	// ValuesLost is true if values may be missing.
	ValuesLost bool
}

// The keys of the entries. Those that end in a slash are followed by the name of a partition directory. The revision of a checkpoint has the file's name as
// its key.
const (
	logKey        = "log/"
	topicIDKey    = "id/"
	manifestKey   = "manifest/"
	importKey     = "import/"
	startKey      = "start"
	closedKey     = "closed"
	historyKey    = "history"
	corruptionKey = "corruption"
)

// ReleaseMarks returns the empty files that stop a release. That release parses the names as two copies of one partition, and fails to start with an error that
// shows the name. Apache Kafka ignores files in a log directory.
func ReleaseMarks(r release.Release) []string {
	prefix := sidecar.ReleaseMark.With(r.String())
	return []string{prefix + "-0", prefix + "-00"}
}

// OwnMarks stop every release that does not maintain the journal. The marks of a later release stop this one in the same way.
var OwnMarks = ReleaseMarks(release.V0100)

// New returns an empty journal without any I/O.
func New(fs vfs.FS, dir string) *Journal {
	return &Journal{File: editlog.New(fs, fs.PathJoin(dir, sidecar.Journal.Name), 0)}
}

// Read reads the journal of a log directory, and adds what an earlier release has left. It must precede any change to the directory.
func Read(fs vfs.FS, dir string) (*Journal, error) {
	names, err := fs.List(dir)
	if err != nil {
		return nil, fmt.Errorf("list log directory %s: %w", dir, err)
	}
	f, condition, err := editlog.Read(fs, fs.PathJoin(dir, sidecar.Journal.Name), editlog.Position{}, 0)
	if err != nil {
		return nil, err
	}
	j := &Journal{File: f, Condition: condition, HasInventory: condition == editlog.Intact}
	// An earlier release writes its files even if the marks then stop it, before it opens a log.
	marked := !slices.ContainsFunc(OwnMarks, func(name string) bool { return !slices.Contains(names, name) })
	if j.Foreign = !marked && slices.ContainsFunc(names, importer.ObsoleteInLogDir); j.Foreign {
		j.ByKafka, err = j.visited(fs, dir, names) // It may have run after that release.
		return j, errors.Join(err, j.convert(fs, dir, names))
	}
	j.checkValues(marked)
	if j.ByKafka, err = j.visited(fs, dir, names); j.ByKafka { // Apache Kafka may have followed any controllers, or ZooKeeper.
		j.Foreign = true
		j.SetHistory("")
	}
	return j, err
}

// convert replaces the entries with the content of an earlier release's files.
func (j *Journal) convert(fs vfs.FS, dir string, names []string) error {
	old, err := importer.ReadLogDir(fs, dir, names)
	if err != nil {
		return err
	}
	j.Reset(0, func(string) bool { return false })
	values, complete := importer.ReadValues(fs, dir)
	j.Import(values)
	j.ValuesLost, j.HasInventory = !complete, old.Logs != nil
	for key, value := range old.Checksums {
		j.Set(key, value)
	}
	for name, l := range old.Logs {
		j.SetLog(name, Log(l))
	}
	for name, id := range old.TopicIDs {
		j.SetTopicID(name, id)
	}
	j.SetStart(Start{old.StartNs, old.Recovered})
	return nil
}

// visited reports whether Apache Kafka has run on the directory. That takes two signs, so that one damaged or edited file cannot turn a loss into an import:
// a checkpoint has no revision, and the directory is not as this release has left it.
func (j *Journal) visited(fs vfs.FS, dir string, names []string) (bool, error) {
	epoch, clean, err := checkpoint.ReadCleanShutdown(fs, dir)
	closed, ok := j.Numbers(closedKey, 1)
	running := j.Condition != editlog.Absent && slices.Contains(names, sidecar.WAL.Name) // Apache Kafka does not start with that directory.
	if err != nil || running || clean && ok && epoch != kafka.NoBrokerEpoch && int64(epoch) == closed[0] {
		return false, err
	}
	for _, name := range []string{checkpoint.RecoveryPoint, checkpoint.HighWatermark} {
		if foreign, err := checkpoint.LacksRevision(fs, fs.PathJoin(dir, name)); foreign || err != nil {
			return foreign, err
		}
	}
	return false, nil
}

// SetClosed records the broker epoch in the clean shutdown marker that is about to be written.
func (j *Journal) SetClosed(epoch kafka.BrokerEpoch) { j.Set(closedKey, fmt.Sprint(int64(epoch))) }

// History returns the encoded metadata history to which the logs belong, or "".
func (j *Journal) History() string { return j.Get(historyKey) }

// SetHistory sets the result of History.
func (j *Journal) SetHistory(encoded string) { j.Set(historyKey, encoded) }

// Start describes the latest process that has opened the directory.
type Start struct {
	// Ns is when it opened the directory, or 0 if that is unknown.
	Ns int64
	// Recovered is true once it has left no log that an earlier power loss may have torn.
	Recovered bool
}

// Start returns the latest Start.
func (j *Journal) Start() Start {
	n, _ := j.Numbers(startKey, 2)
	return Start{n[0], n[1] == 1}
}

// SetStart replaces the latest Start.
func (j *Journal) SetStart(s Start) {
	recovered := 0
	if s.Recovered {
		recovered = 1
	}
	j.Set(startKey, fmt.Sprint(s.Ns, recovered))
}

// Log identifies the directory of a partition that has a segment file.
type Log struct {
	// Topic is zero if the entry was derived from a checkpoint, which has no topic IDs.
	Topic kafka.TopicID
	// ChangedNs is the inode change time of partition.metadata, or 0 if it is unknown. The broker rewrites that file only if it is lost.
	ChangedNs int64
}

// Log returns the entry of a partition directory.
func (j *Journal) Log(name string) (Log, bool) {
	id, ns, ok := strings.Cut(j.Get(logKey+name), " ")
	topic, _ := kafka.ParseUUID(id) // The edit has a checksum, and zero stands for an unknown value anyway.
	changedNs, _ := strconv.ParseInt(ns, 10, 64)
	return Log{topic, changedNs}, ok
}

// Logs returns the names of the partition directories that have a segment file, in no particular order.
func (j *Journal) Logs() []string { return j.Keys(logKey) }

// SetLog sets the entry of a partition directory.
func (j *Journal) SetLog(name string, l Log) {
	j.Set(logKey+name, l.Topic.String()+" "+strconv.FormatInt(l.ChangedNs, 10))
}

// DeleteLog removes the entry of a partition directory.
func (j *Journal) DeleteLog(name string) { j.Delete(logKey + name) }

// TopicIDs returns the topic IDs of the partition directories whose partition.metadata may not be durable.
func (j *Journal) TopicIDs() map[string]kafka.TopicID {
	all := map[string]kafka.TopicID{}
	for _, name := range j.Keys(topicIDKey) {
		if id, err := kafka.ParseUUID(j.Get(topicIDKey + name)); err == nil {
			all[name] = id
		}
	}
	return all
}

// SetTopicID adds a partition directory to the result of TopicIDs.
func (j *Journal) SetTopicID(name string, id kafka.TopicID) { j.Set(topicIDKey+name, id.String()) }

// DeleteTopicID undoes SetTopicID.
func (j *Journal) DeleteTopicID(name string) { j.Delete(topicIDKey + name) }

// Outdates reports whether another program has written a partition directory with the given files since any manifest in it. An earlier release leaves its files
// in every log that it opens.
func (j *Journal) Outdates(names []string) bool {
	return j.ByKafka || j.Foreign && slices.ContainsFunc(names, importer.Obsolete)
}

// Expectation returns what the manifest in a partition directory must have, if it belongs to the log that the journal lists under that name.
func (j *Journal) Expectation(name string) manifest.Expectation {
	n, _ := j.Numbers(manifestKey+name, 4)
	return manifest.Expectation{
		Position:     editlog.Position{ID: editlog.ID(n[0]), Sequence: uint64(n[1])},
		FirstSegment: kafka.Offset(n[2]), LastSegment: kafka.Offset(n[3]), Required: !j.AwaitsImport(name),
	}
}

// Expect replaces the expectation for a partition directory, and ends the wait for its import. The zero value removes the expectation.
func (j *Journal) Expect(name string, x manifest.Expectation) {
	var position string
	if x.Sequence > 0 {
		position = fmt.Sprint(int64(x.ID), int64(x.Sequence), int64(x.FirstSegment), int64(x.LastSegment))
	}
	j.Set(manifestKey+name, position)
	j.Delete(importKey + name)
}

// AwaitImport records that the log in a partition directory comes from another program, so that it may lack a manifest.
func (j *Journal) AwaitImport(name string) {
	j.Delete(manifestKey + name)
	j.Set(importKey+name, "1")
}

// AwaitsImport reports whether AwaitImport was called last.
func (j *Journal) AwaitsImport(name string) bool { return j.Get(importKey+name) != "" }

// Expected returns the names of the partition directories that have an expectation, in no particular order.
func (j *Journal) Expected() []string { return slices.Concat(j.Keys(manifestKey), j.Keys(importKey)) }

// CorruptSegment identifies a corrupt segment, and tells when it was first found.
type CorruptSegment struct {
	ID   uint32
	AtMs int64
}

// CorruptSegments lists the latest corruption on a disk, oldest first. Unused elements are zero.
type CorruptSegments [3]CorruptSegment

// CorruptSegments returns the latest corrupt segments in the log directory.
func (j *Journal) CorruptSegments() (all CorruptSegments) {
	n, _ := j.Numbers(corruptionKey, 2*len(all))
	for i := range all {
		all[i] = CorruptSegment{ID: uint32(n[2*i]), AtMs: n[2*i+1]}
	}
	return all
}

// AddCorruptSegment replaces the oldest corrupt segment, unless the new one is already listed. Calls must not overlap.
func (j *Journal) AddCorruptSegment(added CorruptSegment) {
	all := j.CorruptSegments()
	if slices.ContainsFunc(all[:], func(s CorruptSegment) bool { return s.ID == added.ID }) {
		return
	}
	var fields []string
	for _, s := range append(all[1:], added) {
		fields = append(fields, fmt.Sprint(s.ID, s.AtMs))
	}
	j.Set(corruptionKey, strings.Join(fields, " "))
}
