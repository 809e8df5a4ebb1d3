package logdirs

import (
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"kvorum/broker/storage"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testseeds"
	"kvorum/internal/testkit/testtier"
	"kvorum/internal/vfs/powerloss"
)

// TestAcknowledgedRecordsSurvivePowerLoss runs random operations on logs with flush.messages=1 in two log directories. It kills the broker at a random
// file system call, also during the replay of the write-ahead log, and usually tears the writes that were not fsynced. Each log must then have all its
// acknowledged records, and no record that was truncated or that belongs to a deleted topic.
func TestAcknowledgedRecordsSurvivePowerLoss(t *testing.T) {
	t.Parallel()
	testtier.Sequential(t)
	first, n := testseeds.Range(t, 20)
	var losses, files atomic.Int64
	t.Cleanup(func() { // This runs after the parallel subtests.
		t.Logf("%d seeds: %d power losses changed %d files", n, losses.Load(), files.Load())
		if files.Load() == 0 && !t.Failed() {
			t.Error("no file lost any data")
		}
	})
	for seed := first; seed < first+n; seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			m := newCrashModel(t, seed)
			if err := m.run(randomProcesses...); err != nil {
				t.Fatal(err)
			}
			losses.Add(int64(m.losses))
			files.Add(int64(m.changedFiles))
		})
	}
}

// crashModel is one run of TestAcknowledgedRecordsSurvivePowerLoss. It takes the place of the broker, and of the background tasks of Dirs.Run.
type crashModel struct {
	t          *testing.T
	random     *rand.Rand
	root       string
	partitions []*modelPartition
	counter    int // makes record values and topic IDs unique

	fs   *powerloss.FS
	dirs *Dirs

	tracing              sync.Mutex // A few operations log from several goroutines.
	trace                []string
	losses, changedFiles int
}

func newCrashModel(t *testing.T, seed uint64) *crashModel {
	m := &crashModel{t: t, random: rand.New(rand.NewPCG(seed, 1)), root: t.TempDir()}
	for _, topic := range []string{"a", "b", "c", compactedTopic} {
		m.partitions = append(m.partitions, m.newPartition(part(topic, 0)))
	}
	return m
}

func (m *crashModel) newPartition(name kafka.TopicPartition) *modelPartition {
	m.counter++
	return &modelPartition{name: name, topic: kafka.TopicID{1, byte(m.counter), byte(m.counter >> 8), byte(m.counter >> 16)}}
}

func (m *crashModel) note(format string, args ...any) {
	m.tracing.Lock()
	defer m.tracing.Unlock()
	m.trace = append(m.trace, fmt.Sprintf(format, args...))
}

// Write adds a log message to the trace, unless it results from the simulated kill.
func (m *crashModel) Write(line []byte) (int, error) {
	if !m.fs.Killed() {
		m.note("  %s", strings.ReplaceAll(strings.TrimSpace(string(line)), m.root, ""))
	}
	return len(line), nil
}

// process is what the broker does between its start and its death.
type process func(*crashModel) error

// run starts the broker once for each process, and then once more to check the result. It returns the first violation.
func (m *crashModel) run(processes ...process) error {
	defer os.RemoveAll(m.root) // Thousands of seeds would fill the disk before the test ends.
	journal := filepath.Join(m.root, "journal")
	for _, do := range slices.Concat(processes, []process{(*crashModel).start}) {
		var err error
		if m.fs, err = powerloss.New(journal); err != nil {
			m.t.Fatal(err)
		}
		m.fs.SyncJournalOnly()
		if err = do(m); m.fs.Killed() {
			m.note("killed in the middle")
			err = nil
		}
		if m.exit(); err != nil {
			return fmt.Errorf("%w\nafter:\n%s", err, strings.Join(m.trace[max(0, len(m.trace)-100):], "\n"))
		}
		if m.random.IntN(4) == 0 {
			m.note("kill")
			continue
		}
		lost, err := powerloss.Lose(journal, m.random)
		if err != nil {
			m.t.Fatal(err)
		}
		m.note("power loss: %+v", lost)
		m.losses, m.changedFiles = m.losses+1, m.changedFiles+lost.Files
	}
	return nil
}

// randomProcesses is the plan of one seed.
var randomProcesses = slices.Repeat([]process{(*crashModel).runRandomSteps}, 10)

// runRandomSteps starts the broker and runs random operations. The broker may be killed in the middle of any of them.
func (m *crashModel) runRandomSteps() error {
	if m.random.IntN(5) == 0 {
		m.fs.KillAfter(m.random.IntN(60))
	}
	err := m.start()
	for steps := m.random.IntN(80); err == nil && !m.fs.Killed() && steps > 0; steps-- {
		if steps == 10 && m.random.IntN(2) == 0 {
			m.fs.KillAfter(m.random.IntN(40))
		}
		err = m.step()
	}
	return err
}

// exit closes the files of the broker without changing them.
func (m *crashModel) exit() {
	m.fs.KillAfter(0)
	if m.dirs != nil {
		_ = m.dirs.Close(1) // It fails, because it cannot write.
		m.dirs = nil
	}
	if err := m.fs.Close(); err != nil {
		m.t.Fatal(err)
	}
}

// start opens the log directories and compares each log with the model.
func (m *crashModel) start() (err error) {
	m.note("start")
	var key [32]byte
	for i := range key {
		key[i] = byte(m.random.Uint32())
	}
	o := Options{
		FS: m.fs, OpenFiles: 8, RecoveryThreads: 1, ProducerExpirationMs: 86_400_000, Times: DefaultTimes, Clock: clock.System,
		Cleaner: storage.CleanerOptions{Threads: 1, KeyMemory: 1 << 20}, Random: rand.NewChaCha8(key), Config: m.topicConfig,
		Logger: slog.New(slog.NewTextHandler(m, nil)), Lost: func(kafka.TopicPartition, storage.Loss) {}, Events: new(testEvents),
	}
	for _, id := range []kafka.DirectoryID{dirA, dirB} {
		path := filepath.Join(m.root, id.String())
		if err := os.MkdirAll(path, 0o755); err != nil {
			m.t.Fatal(err)
		}
		o.Directories = append(o.Directories, Directory{Path: path, ID: id})
	}
	if m.dirs, err = Open(o); err != nil {
		return err
	}
	if online := m.dirs.Online(); len(online) != len(o.Directories) {
		return fmt.Errorf("a log directory is offline: %+v", m.dirs.StartupStates())
	}
	for _, p := range m.partitions {
		if err := m.recover(p); err != nil {
			return fmt.Errorf("%s: %w", p.name, err)
		}
	}
	return nil
}

func (m *crashModel) topicConfig(topic string) storage.LogConfig {
	for _, p := range m.partitions {
		if p.name.Topic == topic {
			return p.config()
		}
	}
	panic("unknown topic " + topic)
}

// recover opens the log of a partition as a broker would, and checks it.
func (m *crashModel) recover(p *modelPartition) error {
	if _, err := m.dirs.Moves.Adopt(p.name, p.topic, p.movingTo); err != nil {
		return err
	}
	if err := m.dirs.Moves.Cancel(p.name); err != nil {
		return err
	}
	if _, err := m.dirs.Restore(p.name, p.topic); err != nil {
		return err
	}
	l, err := m.dirs.Get(p.name)
	if err == nil && l.TopicID().IsZero() && l.LogEnd() == 0 && p.acknowledged == 0 { // The power loss interrupted the creation of the log.
		if err = m.dirs.Stray(p.name); err == nil {
			err = ErrNoLog
		}
	}
	if errors.Is(err, ErrNoLog) && (p.acknowledged == 0 || p.deleting) {
		*p = *m.newPartition(p.name)
		return m.create(p)
	}
	if err != nil {
		return err
	}
	if err := p.check(l); err != nil || m.fs.Killed() {
		return err
	}
	p.resume(l)
	return nil
}

// create creates the log of a new partition. Most logs share a directory, and therefore a write-ahead log.
func (m *crashModel) create(p *modelPartition) (err error) {
	where := dirA
	if m.random.IntN(4) == 0 {
		where = dirB
	}
	p.log, err = m.dirs.Create(p.name, p.topic, p.config(), where)
	return err
}
