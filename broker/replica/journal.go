package replica

import (
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"sync"

	"kvorum/broker/replica/core"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
)

// journal persists the ISR expansions that this broker's leaders have proposed and that the image has not decided yet. An expansion takes effect when
// the controllers commit it, whether or not the leader has learned of it. From then on, the new member may be elected and acknowledge records. A
// leader that is killed, and resumes in the same epoch from an image without the expansion, must therefore keep waiting for the proposed members too.
// Otherwise it could acknowledge different records at the same offsets.
//
// Each log directory has one sidecar.Value for its partitions. An entry is durable before the AlterPartition request is sent. Entries that an image has
// decided have no effect, and are removed by the next write or by prune. The entry of a rejected proposal is durably removed before the leader stops
// waiting for the proposed members (see forget).
type journal struct {
	ps *Partitions

	// writing is held while values are stored, and mu guards the maps. Neither is held while a partition's lock is acquired. mu may be acquired under a
	// partition's lock.
	writing sync.Mutex
	mu      sync.Mutex
	entries map[string]map[partitionKey]journaled // by log directory, once its value has been read
	written map[string][]string                   // the lines of each value
}

// journaled is one journal entry. partition is nil for an entry that was read from disk and has not been adopted yet.
type journaled struct {
	partition *Partition
	change    *core.Proposal
}

// logDirectory returns the log directory that holds the partition.
func (p *Partition) logDirectory() string { return filepath.Dir(p.Log().Dir()) }

// logDirectories returns logDirectory and, during a move, the target directory.
func (p *Partition) logDirectories() []string {
	dirs := []string{p.logDirectory()}
	if to, moving := p.owner.dirs.Moves.FutureIn(p.name); moving {
		dirs = append(dirs, to.Path)
	}
	return dirs
}

// copyEntry durably copies a partition's undecided proposal to the journal of the directory that the partition is about to move to. That journal must
// already have been read. record writes later proposals to both journals.
func (j *journal) copyEntry(p *Partition, to string) error {
	key := partitionKey{p.topicID, p.name.Partition}
	j.mu.Lock()
	e, ok := j.entries[p.logDirectory()][key]
	if ok {
		j.entries[to][key] = e
	}
	j.mu.Unlock()
	if !ok {
		return nil
	}
	return j.write(to)
}

// read loads the journal of a log directory, once. If the directory has lost it, package logdirs has ended the incarnation that made the proposals.
func (j *journal) read(dir string) {
	j.writing.Lock()
	defer j.writing.Unlock()
	j.mu.Lock()
	known := j.entries[dir] != nil
	j.mu.Unlock()
	if known {
		return
	}
	var data []string
	err := j.ps.dirs.Value(dir, sidecar.ISRJournal).Load(&data)
	changes, lines, malformed := parseJournal(data)
	if err = errors.Join(err, malformed, j.ps.ledger.Load(lines)); err != nil {
		j.ps.logger.Error("cannot read the ISR journal, treating it as empty", "directory", dir, "error", err)
	}
	read := map[partitionKey]journaled{}
	for key, change := range changes {
		read[key] = journaled{change: change}
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.entries[dir], j.written[dir] = read, data
}

// adopt returns the partition's journaled proposal if s does not decide it, and otherwise nil. The caller must hold the partition's mu, and the
// journal of the partition's log directory must have been read.
func (j *journal) adopt(p *Partition, s core.State) *core.Proposal {
	j.mu.Lock()
	defer j.mu.Unlock()
	key := partitionKey{p.topicID, p.name.Partition}
	e, ok := j.entries[p.logDirectory()][key]
	if !ok || e.change.DecidedBy(s.LeaderEpoch, s.PartitionEpoch) {
		return nil
	}
	e.partition = p
	j.entries[p.logDirectory()][key] = e
	return e.change
}

// record makes the ISR expansions in batch durable. They must not be sent before that. It returns the partitions for which this failed.
func (j *journal) record(batch map[*Partition]*core.Proposal) (failed map[*Partition]error) {
	return j.change(batch, func(in map[partitionKey]journaled, key partitionKey, e journaled) { in[key] = e })
}

// forget durably removes the ISR expansions in batch. It returns the partitions for which this failed.
func (j *journal) forget(batch map[*Partition]*core.Proposal) (failed map[*Partition]error) {
	failed = j.change(batch, func(in map[partitionKey]journaled, key partitionKey, _ journaled) { delete(in, key) })
	if failed != nil { // the disks may still contain the entries
		j.change(batch, func(in map[partitionKey]journaled, key partitionKey, e journaled) { in[key] = e })
	}
	return failed
}

// change applies f to the entry of each ISR expansion in batch and writes the affected values.
func (j *journal) change(
	batch map[*Partition]*core.Proposal, f func(map[partitionKey]journaled, partitionKey, journaled),
) (failed map[*Partition]error) {
	dirs := map[string][]*Partition{}
	j.mu.Lock()
	for p, change := range batch {
		if !change.Expands() {
			continue
		}
		for _, dir := range p.logDirectories() {
			if j.entries[dir] == nil {
				j.entries[dir] = map[partitionKey]journaled{}
			}
			f(j.entries[dir], partitionKey{p.topicID, p.name.Partition}, journaled{p, change})
			dirs[dir] = append(dirs[dir], p)
		}
	}
	j.mu.Unlock()
	for dir, partitions := range dirs {
		if err := j.write(dir); err != nil {
			for _, p := range partitions {
				failed = withError(failed, p, err)
			}
		}
	}
	return failed
}

// prune removes the entries that an image has decided.
func (j *journal) prune() {
	j.mu.Lock()
	dirs := slices.Collect(maps.Keys(j.entries))
	j.mu.Unlock()
	for _, dir := range dirs {
		if err := j.write(dir); err != nil {
			j.ps.logger.Error("cannot write the ISR journal", "directory", dir, "error", err)
		}
	}
}

// writeLedger stores the ledger in every online log directory, so that it survives the disk that has caused a loss. One copy is enough.
func (j *journal) writeLedger() error {
	var failures []error
	paths := j.ps.dirs.OnlinePaths()
	for _, dir := range paths {
		if err := j.write(dir); err != nil {
			failures = append(failures, err)
		}
	}
	if len(failures) < len(paths) {
		return nil // The next prune retries the others.
	}
	return errors.Join(failures...)
}

// write writes the undecided entries of a log directory and the ledger if they differ from the stored ones.
func (j *journal) write(dir string) error {
	j.writing.Lock()
	defer j.writing.Unlock()
	j.mu.Lock()
	all := maps.Clone(j.entries[dir])
	was := j.written[dir]
	j.mu.Unlock()
	undecided := map[partitionKey]*core.Proposal{}
	for key, e := range all {
		if !j.decided(key, e) {
			undecided[key] = e.change
		}
	}
	data := append(formatProposals(undecided), j.ps.ledger.Lines()...)
	if slices.Equal(data, was) {
		return nil
	}
	if err := j.ps.dirs.Value(dir, sidecar.ISRJournal).Store(data); err != nil {
		return err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.written[dir] = data
	for key, e := range all {
		if undecided[key] == nil && j.entries[dir][key] == e {
			delete(j.entries[dir], key)
		}
	}
	return nil
}

// decided reports whether a proposal is in the image or can no longer be committed.
func (j *journal) decided(key partitionKey, e journaled) bool {
	if e.partition != nil {
		return !e.partition.proposes(e.change)
	}
	im := j.ps.image.Load()
	if im.At().Offset == kafka.NoOffset {
		return false
	}
	state := im.Partition(key.topic, key.partition)
	return state == nil || e.change.DecidedBy(state.LeaderEpoch, state.PartitionEpoch)
}
