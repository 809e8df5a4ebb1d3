//go:build linux

package brokers

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/integration/kit/history"
	"kvorum/internal/kafka"
	"kvorum/internal/resolver"
	"kvorum/internal/vfs"
	"kvorum/quorum"
	"kvorum/security/link"
)

// event is something that a run must reach to be worth anything.
type event string

const (
	unsyncedDataLost     event = "a recovery from a power loss that destroyed unsynced data"
	rangeRepaired        event = "a repair"
	scrubFoundCorruption event = "a scrub that found corruption"
	strayFound           event = "a stray log"
	lossRecorded         event = "a recorded loss"
	recordsExpired       event = "retention"
	recordsCompacted     event = "compaction"
)

var events = []event{unsyncedDataLost, rangeRepaired, scrubFoundCorruption, strayFound, lossRecorded, recordsExpired, recordsCompacted}

// world is the cluster of one seed. One goroutine runs the rounds, and owns the fields that the clients do not read.
type world struct {
	seed   uint64
	random *rand.Rand
	dir    string
	logger *slog.Logger

	network    *network
	mounts     *mounts
	controller *quorum.Controller
	machines   []*machine

	dialer   *link.Dialer // of the clients
	operator *client
	model    *history.Model
	topics   map[string]*topic
	// burst is closed while the producers must write quickly.
	burst atomic.Pointer[chan struct{}]

	steps     []string
	covered   map[event]bool
	violation atomic.Pointer[error] // the first one
}

// simulate runs one seed, adds the events that it reaches to covered, and returns the first violation. It replaces variables of the process, so no other
// test may run at the same time.
func simulate(t *testing.T, seed uint64, covered map[event]bool) error {
	logs, err := os.Create(filepath.Join(t.ArtifactDir(), "nodes.log"))
	if err != nil {
		t.Fatal(err)
	}
	defer logs.Close()
	w := &world{
		seed: seed, random: rand.New(rand.NewPCG(seed, 0)), dir: t.TempDir(), logger: slog.New(slog.NewTextHandler(logs, nil)),
		network: &network{random: rand.New(rand.NewPCG(seed, 1)), hosts: map[netip.Addr]*host{}}, mounts: &mounts{FS: vfs.Default},
		topics: map[string]*topic{}, covered: covered,
	}
	w.model = history.NewModel(func(check history.Check, format string, args ...any) { w.failf(string(check)+": "+format, args...) })
	defer func(system *resolver.Resolver) { resolver.System = system }(resolver.System)
	defer func() { vfs.Default = w.mounts.FS }()
	vfs.Default = w.mounts
	// A channel must not pass from one bubble to the next in a sync.Pool. Two collections empty all pools.
	runtime.GC()
	runtime.GC()
	now := time.Now()
	synctest.Test(t, func(*testing.T) {
		time.Sleep(time.Until(now)) // The times of the files are real.
		var rounds sync.WaitGroup
		rounds.Go(w.run)
		rounds.Wait()
	})
	if violation := w.violation.Load(); violation != nil {
		return fmt.Errorf("%w\n%s", *violation, strings.ReplaceAll(strings.Join(w.steps, "\n"), w.dir, ""))
	}
	return nil
}

func (w *world) run() {
	const clientsID = 200
	w.burst.Store(new(make(chan struct{})))
	w.dialer = w.newDialer(w.network.attach(addressOf(clientsID), func() bool { return false }))
	defer w.startController()()
	defer w.stopAll()
	w.operator = w.newClient()
	defer w.operator.close()
	for id := kafka.BrokerID(1); id <= 3; id++ {
		w.machines = append(w.machines, w.newMachine(id))
	}
	w.startAll()
	w.await("the first start", w.serving)
	for _, name := range topicNames {
		w.create(name)
	}
	time.Sleep(2 * segmentAge)
	for _, i := range w.random.Perm(len(rounds)) {
		rounds[i](w)
		w.startAll()
		w.await("convergence", w.converged)
		w.audit()
		w.trace("the cluster has converged")
	}
	w.stopClients()
	time.Sleep(2 * scrubInterval) // A power loss can tear a producer snapshot that recovery does not need, and only a scrub finds it.
	w.stopAll()
	for _, m := range w.machines {
		w.verify(m)
	}
}

func (w *world) stopClients() {
	for _, t := range w.topics {
		t.stopClients()
	}
}

func (w *world) stopAll() {
	w.stopClients()
	for _, m := range w.machines {
		m.shutDown()
	}
}

// recoveryTimeout limits each wait for the cluster. It allows for several scrubs, and for the longest backoff of a repair.
const recoveryTimeout = 5 * time.Minute

// await ends the run unless check succeeds in time. check first runs when all other goroutines are blocked.
func (w *world) await(what string, check func() error) {
	for began := time.Now(); ; time.Sleep(min(50*time.Millisecond+time.Since(began)/4, 2*time.Second)) {
		synctest.Wait()
		w.must(nil)
		err := check()
		if err == nil {
			return
		}
		if time.Since(began) > recoveryTimeout {
			w.must(fmt.Errorf("timed out waiting for %s: %w", what, err))
		}
	}
}

// report records err as a violation, unless it is nil. Any goroutine may call it.
func (w *world) report(err error) {
	if err != nil && w.violation.CompareAndSwap(nil, new(fmt.Errorf("%s %w", timestamp(), err))) {
		w.logger.Error("violation", "error", err)
	}
}

func (w *world) failf(format string, args ...any) { w.report(fmt.Errorf(format, args...)) }

// must is like report, and ends the rounds after any violation.
func (w *world) must(err error) {
	if w.report(err); w.violation.Load() != nil {
		runtime.Goexit()
	}
}

// trace records a step for the report of a failure.
func (w *world) trace(format string, args ...any) {
	if w.violation.Load() == nil {
		step := fmt.Sprintf(format, args...)
		w.steps = append(w.steps, timestamp()+" "+step)
		w.logger.Info("simulation", "step", step)
	}
}

func timestamp() string { return time.Now().Format("15:04:05.000") }

func (w *world) coverIf(reached bool, e event) { w.covered[e] = w.covered[e] || reached }
