//go:build linux

package brokers

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/admin/storage"
	"kvorum/broker"
	"kvorum/config"
	"kvorum/config/external"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/internal/resolver"
	_ "kvorum/internal/testkit/testdisk" // The brokers must not depend on how full the machine's disk is.
	"kvorum/internal/vfs"
	"kvorum/internal/vfs/powerloss"
	"kvorum/listener"
	"kvorum/metadatalog/nodedir"
	"kvorum/security/link"
)

const (
	clusterID     = "AAAAAAAAAAAAAAAAAAAAAQ"
	port          = 9092
	scrubInterval = 20 * time.Second
)

// brokerProperties shortens the intervals of the background work, so that all of it happens in every round.
const brokerProperties = `
process.roles=broker
kvorum.topic.restore.window.ms=5000
log.retention.check.interval.ms=7000
log.initial.task.delay.ms=1000
log.segment.delete.delay.ms=3000
log.cleaner.backoff.ms=5000
log.cleaner.dedupe.buffer.size=1048576
log.flush.offset.checkpoint.interval.ms=15000
kvorum.disk.min.free.bytes=0
kvorum.disk.reserve.bytes=0
`

func addressOf(id kafka.BrokerID) netip.Addr { return netip.AddrFrom4([4]byte{127, 0, 1, byte(id)}) }

func endpointOf(id kafka.BrokerID) kafka.Endpoint {
	return kafka.Endpoint{Host: addressOf(id).String(), Port: port}
}

func (w *world) nodeConfig(id kafka.BrokerID, text string) *config.Node {
	properties, err := config.Parse(fmt.Sprintf("%s\nnode.id=%d\ncontroller.listener.names=CONTROLLER\ncontroller.quorum.bootstrap.servers=%s\n",
		text, id, endpointOf(controllerID)))
	w.must(err)
	node, err := external.LoadNode(properties, "")
	w.must(err)
	return node
}

// newDialer returns a dialer that connects from a host. The node that is created next connects from there too, because its components read
// resolver.System when they are created.
func (w *world) newDialer(h *host) *link.Dialer {
	resolver.System = resolver.Simulated(h.dial)
	d, err := link.NewDialer(nil, w.logger)
	w.must(err)
	return d
}

// machine runs one broker at a time.
type machine struct {
	w  *world
	id kafka.BrokerID
	// dir is the log directory, and journal belongs to its file system.
	dir, journal string
	node         *config.Node
	// store holds the broker's copy of the metadata log. Pebble hangs after a failed write, so a killed broker continues to write to the old store, and the
	// next one gets a copy from the time of the kill.
	store   *pebblevfs.MemFS
	process *process // nil while the broker is down
}

// process is one run of a broker.
type process struct {
	fs      *powerloss.FS
	host    *host
	broker  *broker.Broker // nil if it was killed while it was created
	cancel  context.CancelFunc
	running sync.WaitGroup
	crashed atomic.Bool
}

func (w *world) newMachine(id kafka.BrokerID) *machine {
	m := &machine{w: w, id: id, dir: filepath.Join(w.dir, fmt.Sprint("data-", id)), journal: filepath.Join(w.dir, fmt.Sprint("journal-", id))}
	m.node = w.nodeConfig(id, fmt.Sprintf("%skvorum.scrub.interval.ms=%d\nlisteners=PLAINTEXT://%s\nlog.dirs=%s",
		brokerProperties, scrubInterval.Milliseconds(), endpointOf(id), m.dir))
	_, err := (&storage.Format{ClusterID: clusterID, NodeID: m.node.ID, LogDirs: m.node.LogDirs, MetadataLogDir: m.dir}).Run()
	w.must(err)
	w.must(os.MkdirAll(m.storeDir(), vfs.RestrictedDir)) // the mount point
	m.store = pebblevfs.NewCrashableMem()
	w.must(m.store.MkdirAll(m.storeDir(), vfs.RestrictedDir))
	for dir := m.storeDir(); dir != "/"; dir = filepath.Dir(dir) {
		w.must(vfs.SyncDir(m.store, filepath.Dir(dir)))
	}
	return m
}

func (m *machine) storeDir() string {
	return filepath.Join(m.dir, nodedir.MetadataDir, nodedir.StoreDir)
}

// start starts the broker if it is down, and does not wait until it serves.
func (m *machine) start() { m.startWith(func(*powerloss.FS) {}) }

func (m *machine) startWith(prepare func(*powerloss.FS)) {
	if m.process != nil {
		return
	}
	w, logger := m.w, m.w.logger.With("node", m.id)
	w.trace("start broker %d", m.id)
	fs, err := powerloss.New(m.journal)
	w.must(err)
	fs.SyncJournalOnly()
	prepare(fs)
	w.mounts.mount(m.dir, fs)
	w.mounts.mount(m.storeDir(), m.store)
	disk, err := diskspace.Open(m.dir, diskspace.Options{Logger: logger})
	w.must(err)
	ctx, cancel := context.WithCancel(context.Background())
	p := &process{fs: fs, host: w.network.attach(addressOf(m.id), fs.Killed), cancel: cancel}
	m.process = p
	exited := func(err error) {
		if err != nil && !fs.Killed() && !p.crashed.Load() {
			w.failf("broker %d has exited: %v", m.id, err)
		}
	}
	p.broker, err = broker.New(ctx, broker.Config{
		Node: m.node, ClusterID: clusterID, Dialer: w.newDialer(p.host), Listen: p.host.listen, Disk: disk, Logger: logger,
		Budget: listener.NewBudget(listener.DefaultBudget), ShutdownTimeout: 5 * time.Second,
	})
	if exited(err); err != nil {
		return
	}
	p.running.Go(func() { w.report(disk.Run(ctx)) })
	p.running.Go(func() { exited(p.broker.Run(ctx)) })
}

// shutDown stops the broker cleanly, if it runs.
func (m *machine) shutDown() {
	if p := m.process; p != nil {
		m.w.trace("shut down broker %d", m.id)
		p.cancel()
		p.running.Wait()
		p.host.detach(false)
		m.release()
	}
}

func (m *machine) release() {
	m.w.report(m.process.fs.Close())
	m.w.mounts.unmount(m.dir)
	m.process = nil
}

// crash is a way in which a broker dies.
type crash string

const (
	kill      crash = "kill"
	powerLoss crash = "power loss"
)

// crash ends running brokers as soon as one of them has reached the limit of its file system, or after a second.
func (w *world) crash(how crash, machines ...*machine) {
	reached := func() bool {
		for _, m := range machines {
			if m.process.fs.Killed() {
				return true
			}
		}
		return false
	}
	for deadline := time.Now().Add(time.Second); !reached() && time.Now().Before(deadline); {
		time.Sleep(time.Millisecond)
	}
	for _, m := range machines {
		w.trace("%s of broker %d", how, m.id)
		m.process.crashed.Store(true)
		m.process.fs.KillAfter(0)
		m.process.host.detach(how == powerLoss)
		var unsynced pebblevfs.CrashCloneCfg
		if how == kill {
			unsynced = pebblevfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(w.seed, 0))}
		}
		m.store = m.store.CrashClone(unsynced)
		m.process.cancel()
	}
	for _, m := range machines {
		m.process.running.Wait()
		m.release()
		if how == powerLoss {
			lost, err := powerloss.Lose(m.journal, rand.New(rand.NewPCG(w.random.Uint64(), 0)))
			w.must(err)
			w.trace("broker %d has lost %+v", m.id, lost)
			w.coverIf(lost.Bytes > 0, unsyncedDataLost)
		}
	}
}
