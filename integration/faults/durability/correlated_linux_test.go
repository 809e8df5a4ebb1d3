//go:build processes

package durability

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/history"
	"kvorum/internal/problem"
)

// TestCorrelatedFaults runs KVORUM_ROUNDS scenarios, starting at KVORUM_SEED, each on a new cluster. The default rounds cover every kind of stop,
// every fault and both topologies, and 30 rounds cover every combination. A round mostly waits for default timeouts, so KVORUM_PARALLEL rounds run
// concurrently.
func TestCorrelatedFaults(t *testing.T) {
	first, rounds := cluster.EnvInt(t, "KVORUM_SEED", 1), cluster.EnvInt(t, "KVORUM_ROUNDS", len(faults))
	var total totals
	var running errgroup.Group
	running.SetLimit(cluster.EnvInt(t, "KVORUM_PARALLEL", defaultParallel))
	for seed := first; seed < first+rounds; seed++ {
		s := scenarioOf(seed)
		running.Go(func() error {
			t.Run(s.String(), func(t *testing.T) { startRound(t, s).play(&total) })
			return nil
		})
	}
	_ = running.Wait() // The rounds report through their subtests.
	t.Logf("%d records acknowledged, %d of them on a surviving disk or written later; %d forked partitions; %d elections by command",
		total.acknowledged.Load(), total.required.Load(), total.forks.Load(), total.elections.Load())
}

// totals are summed over all rounds.
type totals struct{ acknowledged, required, forks, elections atomic.Int64 }

// round is one scenario on its cluster. Details that the scenario leaves open are drawn from its seed.
type round struct {
	*operator
	scenario
	random    *rand.Rand
	load      *load
	damaged   *cluster.Node // The victim.
	survivors []*cluster.Node
	journals  map[*cluster.Node]string // The journal directories for powerloss.Lose.
	returned  map[*cluster.Node]bool   // The nodes that should be running again.
	// repair is the section of the repair page that the victim needs before it can start, if any.
	repair string
	began  time.Time
}

func startRound(t *testing.T, s scenario) *round {
	r := &round{scenario: s, random: rand.New(rand.NewPCG(uint64(s.seed), 0)), began: time.Now()}
	r.journals, r.returned = map[*cluster.Node]string{}, map[*cluster.Node]bool{}
	losesPower := s.stop == powerLoss || s.fault == missingTail
	binary := cluster.Binary(t)
	if losesPower {
		binary = cluster.PlantedBinary(t)
	}
	if s.topology == reference {
		r.operator = newOperator(t, cluster.FormatReference(t.Context(), t, binary, nil))
	} else {
		r.operator = newOperator(t, cluster.FormatSixProcesses(t.Context(), t, binary))
		for _, n := range r.Controllers { // The reference cluster covers a minimum of 2.
			n.AddProperties(t, map[string]string{"min.insync.replicas": "1"})
		}
	}
	r.damaged = r.Nodes[s.victim]
	for _, n := range r.Nodes {
		if losesPower {
			r.journals[n] = t.TempDir()
			n.Wrap = []string{"env", "KVORUM_POWERLOSS=" + r.journals[n]}
		}
	}
	r.survivors = slices.DeleteFunc(slices.Clone(r.Brokers), func(n *cluster.Node) bool { return n == r.damaged && s.fault == neverReturns })
	r.Start(r.ctx)
	r.logf("the cluster is healthy")
	r.load = startLoad(r.operator)
	return r
}

func (r *round) logf(format string, args ...any) {
	r.t.Helper()
	r.t.Logf("%5.1fs %s", time.Since(r.began).Seconds(), fmt.Sprintf(format, args...))
}

func (r *round) play(total *totals) {
	r.load.awaitProgress()
	damage := r.prepareFault()
	r.load.awaitProgress()
	r.stopAll()
	r.load.stopCommits() // A later commit would hide a lost one.
	// Producers that keep running retry their batches, which can expose duplicates. Without them the
	// history cannot fork, so every record that is only set aside counts as lost.
	producing := r.random.IntN(2) == 0
	if !producing {
		r.load.stopProducers()
	}
	if r.stop == powerLoss {
		for _, n := range r.Nodes {
			r.loseUnsynced(n)
		}
	}
	damage()
	r.noteSurvivingData()
	r.logf("all nodes are down; producers keep running: %t", producing)

	r.returnAll()
	if r.recover() {
		total.elections.Add(1)
	}
	r.logf("all partitions are online and in sync")
	if producing {
		r.load.awaitRecords()
		r.load.stopProducers()
	}
	forks := r.load.verify()
	r.verifyHealth(forks)
	r.load.verifyWritable(r.survivors)
	_, _, acknowledged := r.load.history.Counts()
	total.acknowledged.Add(int64(acknowledged))
	total.required.Add(int64(r.load.history.Required()))
	total.forks.Add(int64(len(forks)))
}

func (r *round) stopAll() {
	switch {
	case r.stop != cleanShutdown:
		for _, n := range r.Nodes {
			n.Process().Signal(syscall.SIGKILL)
		}
		cluster.Kill(r.Nodes...)
	case r.random.IntN(3) == 0:
		r.logf("stopping all nodes concurrently")
		var stopping sync.WaitGroup
		for _, n := range r.Nodes {
			stopping.Go(func() { n.Stop(r.t) })
		}
		stopping.Wait()
	default:
		// Brokers stop one at a time, so the last one ends up as the only in-sync replica.
		order := slices.Clone(r.Brokers)
		r.random.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
		if i := slices.Index(order, r.damaged); i >= 0 && r.random.IntN(2) == 0 {
			order = append(slices.Delete(order, i, i+1), r.damaged)
		}
		r.logf("stopping brokers in the order %v", order)
		for _, n := range slices.Concat(order, r.Controllers) {
			if n.Running() {
				n.Stop(r.t)
			}
		}
	}
}

// noteSurvivingData tells the load's histories what the disks that will return hold.
func (r *round) noteSurvivingData() {
	var disks []map[history.Position]string
	commits := map[string]int64{}
	for _, n := range r.survivors {
		records := recordsOn(r.t, n.DataDir())
		disks = append(disks, records)
		held := commitsOn(r.t, n.DataDir())
		for group, offset := range held {
			commits[group] = max(commits[group], offset)
		}
		r.logf("%s holds %d records and the commits %v", n, len(records), held)
	}
	r.load.crash(disks, commits)
}

// returnAll starts the nodes in the scenario's order. In half of the rounds, each broker returns
// only after the controllers have fenced the absent brokers and had time for elections.
func (r *round) returnAll() {
	slow := r.random.IntN(2) == 0
	for _, i := range r.order {
		n := r.Nodes[i]
		if n == r.damaged && r.fault == neverReturns {
			continue
		}
		if slow && n.Client != "" && r.hasQuorum() && len(running(r.Brokers)) > 0 {
			r.await("the absent brokers are fenced", func(ctx context.Context) error {
				return r.liveBrokersAre(ctx, running(r.Brokers))
			})
			time.Sleep(electionWindow)
		}
		r.logf("%s returns", n)
		if n == r.damaged && r.fault == emptyDisk {
			r.repair = lostBrokerDisk
			if n.Address != "" {
				r.repair = lostControllerDisk
			}
		} else {
			n.Start(r.t)
			r.returned[n] = true
		}
		r.operator.Eventually(n.String()+" listens", func(context.Context) error { return listens(n) })
		time.Sleep(time.Duration(r.random.Int64N(int64(electionWindow))))
	}
}

// electionWindow gives the controllers time for an election that they should not hold. No
// assertion depends on its length.
const electionWindow = 400 * time.Millisecond

// listens checks that a running controller has opened its port. A broker may keep its port closed
// until it reaches a controller.
func listens(n *cluster.Node) error {
	if n.Address == "" || !n.Running() {
		return nil
	}
	conn, err := net.Dial("tcp", n.Address)
	if err != nil {
		return err
	}
	return conn.Close()
}

func running(nodes []*cluster.Node) []*cluster.Node {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *cluster.Node) bool { return !n.Running() })
}

// hasQuorum reports whether the running controllers can elect a leader. A restored one votes only if all others run.
func (r *round) hasQuorum() bool {
	voters := slices.DeleteFunc(running(r.Controllers), func(n *cluster.Node) bool { return n == r.damaged && r.fault == staleDisk })
	return len(voters) > len(r.Controllers)/2
}

// await waits for a condition, and repairs the victim as soon as that is needed and possible.
func (r *round) await(what string, condition func(context.Context) error) {
	r.t.Helper()
	r.operator.Eventually(what, func(ctx context.Context) error {
		if err := r.repairVictim(); err != nil {
			return err
		}
		return condition(ctx)
	})
}

var namesProcedure = regexp.MustCompile(`kvorum storage replace-controller|Corrupt metadata log`)

// repairVictim follows the repair page for a damaged disk. The only node that may exit on its own is a controller with a damaged disk, and its error
// must name the procedure.
func (r *round) repairVictim() error {
	n := r.damaged
	for exited := range r.returned {
		if exited.Running() {
			continue
		}
		if exited != n || n.Address == "" || !namesProcedure.MatchString(n.Process().Tail()) {
			r.t.Fatalf("%s has exited: %v", exited, exited.Process().Err())
		}
		r.logf("%s refuses to run on its disk: %s", n, lastLine(n.Process().Tail()))
		delete(r.returned, n)
		r.removeMetadataLog(n)
		r.repair = lostMetadataLog
	}
	if r.repair == "" || n.Address != "" && !r.hasQuorum() {
		return nil
	}
	if err := r.runOnNode(r.repair, n); err != nil {
		return err // The page says to repeat the procedure after a failure.
	}
	r.logf("%s has started after the procedure %q", n, r.repair)
	r.repair, r.returned[n] = "", true
	return nil
}

// electCommand matches the unclean election command that `kvorum cluster health` suggests for an absent replica.
var electCommand = regexp.MustCompile("kvorum partitions elect [^`\n]*--unclean[^`\n]*")

// recover waits until every partition is online and in sync on all surviving brokers. That must not require a manual election unless a machine never
// returns, nor an accepted loss unless a disk is damaged and one replica could commit alone. It reports whether it ran a manual election.
func (r *round) recover() (elected bool) {
	r.await("all partitions are online and in sync", func(ctx context.Context) error {
		if err := r.liveBrokersAre(ctx, r.survivors); err != nil {
			return err
		}
		err := r.inSync(ctx, r.survivors)
		if errors.Is(err, errOffline) && r.mayLoseTail() {
			out, failed := r.Run(ctx, "kvorum cluster losses accept --all --yes")
			r.logf("kvorum cluster losses accept\n%s", out)
			err = errors.Join(err, failed)
		}
		if errors.Is(err, errOffline) && r.fault == neverReturns {
			health, _ := r.Run(ctx, "kvorum cluster health") // The exit status is 2.
			if command := electCommand.FindString(health); command != "" {
				out, failed := r.Run(ctx, command)
				r.logf("%s\n%s", command, out)
				elected = true
				return errors.Join(err, failed)
			}
		}
		return err
	})
	return elected
}

// mayLoseTail reports whether the damaged disk can have held the only in-sync replica, which needs min.insync.replicas=1.
func (r *round) mayLoseTail() bool { return r.topology != reference && r.damaged.Client != "" }

// verifyHealth checks that `kvorum cluster health` reports a lost machine or a forked history, and otherwise passes.
func (r *round) verifyHealth(forks map[int32]int64) {
	r.await("health reflects the cluster's state", func(ctx context.Context) error {
		if r.mayLoseTail() && r.fault != neverReturns {
			if _, err := r.Run(ctx, "kvorum cluster losses clear --all --yes"); err != nil {
				return err
			}
		}
		out, err := r.Run(ctx, "kvorum cluster health -o json")
		switch {
		case len(forks) > 0 && !strings.Contains(out, string(problem.RecordsSetAside)):
			return fmt.Errorf("the partitions forked at %v, and health does not report records that were set aside", forks)
		case r.fault == neverReturns && err == nil:
			return fmt.Errorf("health passes without %s", r.damaged)
		case r.fault == neverReturns, len(forks) > 0:
			return nil
		}
		return err
	})
}

func lastLine(text string) string {
	text = strings.TrimSpace(text)
	return text[strings.LastIndexByte(text, '\n')+1:]
}
