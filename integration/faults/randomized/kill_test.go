package randomized

import (
	"context"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
	"kvorum/internal/testtier"
)

const (
	// defaultRounds is the number of rounds if KVORUM_ROUNDS is not set.
	defaultRounds = 3
	// recoveryTimeout limits the time from a kill to the next acknowledged topic creation and record. Exceeding it is a liveness failure.
	recoveryTimeout = 3 * time.Minute
)

// TestKillActive kills the active controller in each round.
func TestKillActive(t *testing.T) {
	run(t, func(w *killTest, _ int) {
		active := w.quorum.Active(w.ctx, t)
		w.kill(active)
		w.awaitAcksAfter(w.killed)
		w.failovers = append(w.failovers, time.Since(w.killed))
		w.start(active)
	})
}

// TestKillEach kills each controller in turn, whether or not it is active.
func TestKillEach(t *testing.T) {
	testtier.Soak(t, "KVORUM_ROUNDS") // TestKillActive runs for every change.
	run(t, func(w *killTest, _ int) {
		for victim := range w.quorum.Controllers {
			w.kill(victim)
			w.awaitAcksAfter(w.killed)
			w.failovers = append(w.failovers, time.Since(w.killed))
			w.start(victim)
		}
	})
}

// TestKillAll kills all controllers together and restarts them in random order.
func TestKillAll(t *testing.T) {
	run(t, func(w *killTest, _ int) {
		all := w.random.Perm(len(w.quorum.Controllers))
		w.kill(all...)
		w.start(all...)
		w.awaitAcksAfter(w.killed)
		w.failovers = append(w.failovers, time.Since(w.killed))
	})
}

// killTest holds one test's cluster and clients.
type killTest struct {
	t         *testing.T
	ctx       context.Context
	random    *rand.Rand
	quorum    *cluster.Quorum
	tr        *cluster.Load
	killed    time.Time       // start time of the last kill
	failovers []time.Duration // time from each kill to the next acknowledged operations
}

// kill kills the given controllers in quick succession.
func (w *killTest) kill(victims ...int) {
	w.killed = time.Now()
	for _, v := range victims {
		w.quorum.Controllers[v].Kill()
	}
}

// start restarts the given controllers and waits until they are ready.
func (w *killTest) start(victims ...int) {
	for _, v := range victims {
		w.quorum.Controllers[v].Start(w.t)
	}
	for _, v := range victims {
		w.quorum.Controllers[v].WaitReady(w.ctx, w.t)
	}
}

// run starts three controllers and three Apache Kafka brokers, runs rounds of faults under load, and checks the history. KVORUM_ROUNDS and
// KVORUM_SEED determine the rounds. KVORUM_CONTROLLERS=apache uses Apache Kafka controllers instead of kvorum, to validate the harness.
func run(t *testing.T, round func(w *killTest, n int)) {
	kit := peer.Require(t, peer.V43)
	rounds, seed := number(t, "KVORUM_ROUNDS", defaultRounds), number(t, "KVORUM_SEED", 1)
	w := &killTest{t: t, ctx: context.Background(), random: rand.New(rand.NewPCG(uint64(seed), 0))}
	o := cluster.Options{Size: 3, ReleaseVersion: "4.3-IV0"}
	var driver *peer.Driver
	if os.Getenv("KVORUM_CONTROLLERS") == "apache" {
		driver = kit.StartDriver(t)
		w.quorum = cluster.StartApache(w.ctx, t, kit, driver, o)
	} else {
		w.quorum = cluster.StartKvorum(w.ctx, t, o)
		driver = kit.StartDriver(t)
	}
	brokers := w.quorum.Brokers(w.ctx, t, driver, nil, kit, kit, kit)
	var bootstrap []string
	for _, b := range brokers {
		bootstrap = append(bootstrap, b.Listener)
	}
	w.tr = startTraffic(t, bootstrap)
	w.awaitAcksAfter(time.Now())
	for n := range rounds {
		round(w, n)
		for _, b := range brokers {
			if !b.Running() {
				t.Fatalf("%s died in round %d (seed %d)", b, n, seed)
			}
		}
		time.Sleep(time.Duration(w.random.IntN(200)) * time.Millisecond) // Vary the timing of the kills.
	}
	w.awaitAcksAfter(time.Now())
	w.tr.Finish()
	for _, broker := range bootstrap { // Check would repeat a failed read, but no broker has been stopped.
		ctx, cancel := context.WithTimeout(w.ctx, 2*recoveryTimeout)
		_, err := cluster.Observe(ctx, broker)
		if cancel(); err != nil {
			t.Fatalf("read the state of %s: %v", broker, err)
		}
	}
	w.tr.Check(w.ctx, t, bootstrap, recoveryTimeout/3)
	w.report(rounds, seed)
}

// report logs the counts.
func (w *killTest) report(rounds, seed int) {
	created, deleted, records := w.tr.History.Counts()
	slices.Sort(w.failovers)
	w.t.Logf("%d rounds from seed %d: %d topics created, %d deleted, %d records acknowledged; "+
		"from a kill to the next acknowledged creation and record: p50 %v, worst %v",
		rounds, seed, created, deleted, records,
		w.failovers[len(w.failovers)/2].Round(time.Millisecond), w.failovers[len(w.failovers)-1].Round(time.Millisecond))
}

var number = cluster.EnvInt
