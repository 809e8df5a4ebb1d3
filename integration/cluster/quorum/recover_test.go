//go:build processes

package quorum

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvorum/admin/metadata"
	"kvorum/broker/quorumrecovery"
	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/historyid"
	"kvorum/metadatalog/retentionhold"
)

// TestAllControllersLost repeatedly removes the disks of all controllers under load and recovers the quorum from the brokers' metadata. The brokers
// must keep serving without a restart, and nothing acknowledged may be lost. In about half of the rounds, a broker is lost too.
//
// KVORUM_RECOVERIES sets the number of rounds, and KVORUM_SEED determines the timing. Each round injects a different additional fault.
func TestAllControllersLost(t *testing.T) {
	t.Parallel()
	loseControllers(t)
}

// TestAllControllersLostWithApacheBrokers is like TestAllControllersLost, but the cluster has both Apache Kafka and kvorum brokers.
func TestAllControllersLostWithApacheBrokers(t *testing.T) {
	loseControllers(t, peer.Require(t, peer.V43), peer.Require(t, "4.4.0"))
}

// recoveryTest is a cluster that repeatedly loses all controllers.
type recoveryTest struct {
	*operator
	kvorum    []*cluster.Node
	apache    []*peer.Node
	addresses []string // addresses of all brokers
	load      *cluster.Load
	round     int
	random    *rand.Rand
	killed    time.Time     // when the controllers were killed
	gone      string        // holds the lost directories, which only the test reads
	dead      *cluster.Node // the broker lost together with the controllers, or nil
}

func loseControllers(t *testing.T, apache ...*peer.Kit) {
	rounds, seed := envInt(t, "KVORUM_RECOVERIES"), envInt(t, "KVORUM_SEED")
	ctx, cancel := context.WithTimeout(t.Context(), time.Duration(rounds)*10*time.Minute)
	defer cancel()
	l := &recoveryTest{
		operator: startQuorum(ctx, t, 3, "4.3-IV0"),
		random:   rand.New(rand.NewPCG(uint64(seed), 5)),
	}
	var ids []int32
	if len(apache) > 0 {
		l.apache = l.Quorum.Brokers(ctx, t, apache[0].StartDriver(t), nil, apache...)
	}
	l.kvorum = l.Quorum.StartKvorumBrokers(ctx, t, 3-min(1, len(apache)), nil)
	for _, b := range l.kvorum {
		ids, l.addresses = append(ids, b.ID), append(l.addresses, b.Client)
	}
	for _, b := range l.apache {
		ids, l.addresses = append(ids, b.ID), append(l.addresses, b.Listener)
	}
	l.load = l.startLoad(ids, l.addresses)
	l.awaitProgress("a topic is created", &l.load.Created, time.Now())
	faults := []fault{l.concurrentRecoveries, l.controllerSurvives, l.commandIsKilled, l.brokerDies}
	if len(apache) == 0 { // Apache Kafka brokers would follow the old controllers.
		faults = slices.Insert(faults, 1, l.oldControllersComeBack)
	}
	for n := range rounds {
		l.lose(n, faults[(n+seed-1)%len(faults)])
	}
	l.load.Finish()
	l.load.Check(ctx, t, l.addresses, waitTimeout)
	created, deleted, records := l.load.History.Counts()
	t.Logf("lost all controllers %d times with seed %d: %d topics created, %d deleted, %d records acknowledged, nothing lost",
		rounds, seed, created, deleted, records)
}

// envInt returns the value of an integer environment variable, or 1 if it is not set.
func envInt(t *testing.T, name string) int {
	t.Helper()
	n, err := strconv.Atoi(os.Getenv(name))
	if err != nil && os.Getenv(name) != "" || n < 0 {
		t.Fatalf("invalid %s=%q: must be a positive integer", name, os.Getenv(name))
	}
	return max(1, n)
}

// fault is an event between the brokers' recovery promise and the start of the new quorum. It returns the metadata copies for the recovery, to which
// it may add.
type fault func(to string, copies []string) []string

// plan is the part of the output of `kvorum quorum recover` that the test checks.
type plan struct {
	Copies    []planCopy `json:"copies"`
	TakenFrom string     `json:"taken_from"`
	Moved     int        `json:"moved"`
	Doubtful  []string   `json:"partitions_in_doubt"`
	Offline   []string   `json:"partitions_offline"`
	Written   []string   `json:"written"`
}

type planCopy struct {
	Path      string       `json:"path"`
	EndOffset kafka.Offset `json:"end_offset"`
}

// lose runs one round: it loses all controllers and recovers the quorum.
func (l *recoveryTest) lose(n int, inject fault) {
	l.t.Helper()
	time.Sleep(time.Duration(l.random.IntN(500)) * time.Millisecond) // Vary the time of the loss.
	l.killed = time.Now()
	cluster.Kill(l.Quorum.Controllers...)
	l.gone = filepath.Join(l.t.TempDir(), "gone")
	l.removeDisks(l.gone)
	l.awaitProgress("records are acknowledged without controllers", &l.load.Written, time.Now())

	copies := []string{"--brokers=" + l.kvorum[0].Client}
	for _, b := range l.apache { // They may have later metadata than the kvorum brokers, but cannot report it.
		copies = append(copies, b.DataDir())
	}
	l.round, l.dead = n, nil
	if n == 0 || l.random.IntN(2) == 0 {
		l.dead = l.kvorum[len(l.kvorum)-1]
		l.dead.Kill()
		copies = append(copies, "--lost", fmt.Sprint(l.dead.ID))
	}
	l.recover("plan", copies...)
	to := filepath.Join(l.t.TempDir(), "new")
	copies = inject(to, copies)
	done := l.recover("execute", append(copies, "--to", to)...)
	var imports []string
	for _, dir := range done.Written {
		imports = append(imports, "--import", dir)
	}
	for i := range l.Quorum.Controllers {
		l.node(i).Format(l.ctx, l.t, l.Quorum.ClusterID, imports...)
	}
	start := time.Now()
	l.startControllers()
	l.awaitProgress("topics are created again", &l.load.Created, start)
	l.awaitProgress("records are acknowledged under the new controllers", &l.load.Written, time.Now())
	l.t.Logf("round %d: topic creation resumed %v after the controllers were lost, %v after the new ones started", n,
		time.Since(l.killed).Round(time.Millisecond), time.Since(start).Round(time.Millisecond))
	l.compare(done)
	if l.dead != nil {
		cluster.StartReady(l.ctx, l.t, l.dead)
	}
	for _, address := range l.addresses {
		l.WaitUntil(address+" is still serving", func() bool { return l.hasTopic(address, recordsTopic) })
	}
	if err := os.RemoveAll(l.gone); err != nil {
		l.t.Fatal(err)
	}
}

// startControllers starts the new controllers, and sometimes kills and restarts one while they form the quorum.
func (l *recoveryTest) startControllers() {
	l.t.Helper()
	for _, c := range l.Quorum.Controllers {
		c.Start(l.t)
	}
	if l.random.IntN(2) == 0 {
		time.Sleep(time.Duration(l.random.IntN(500)) * time.Millisecond)
		dies := l.node(l.random.IntN(len(l.Quorum.Controllers)))
		dies.Kill()
		dies.Start(l.t)
	}
	for _, c := range l.Quorum.Controllers {
		c.WaitReady(l.ctx, l.t)
	}
}

// removeDisks moves the controllers' log directories into the directory to, where the controllers cannot find them.
func (l *recoveryTest) removeDisks(to string) {
	l.t.Helper()
	for i := range l.Quorum.Controllers {
		if err := os.MkdirAll(to, 0o755); err != nil {
			l.t.Fatal(err)
		}
		if err := os.Rename(l.node(i).DataDir(), filepath.Join(to, fmt.Sprint(i))); err != nil {
			l.t.Fatal(err)
		}
	}
}

func (l *recoveryTest) recover(verb string, args ...string) (p plan) {
	l.t.Helper()
	out, code := l.run(append([]string{"quorum", "recover", verb, "-o", "json"}, args...)...)
	if err := json.Unmarshal([]byte(out), &p); code != 0 || err != nil {
		l.t.Fatalf("quorum recover %s: exit status %d, %v\n%s", verb, code, err, out)
	}
	if l.dead == nil && len(p.Doubtful)+len(p.Offline) > 0 {
		l.t.Errorf("all brokers respond, but partitions are in doubt (%v) or offline (%v)", p.Doubtful, p.Offline)
	}
	// Each record is on at least two replicas, and only one broker is lost. Apache Kafka brokers do not report their log end offsets, so partitions can
	// then be in doubt.
	ours := func(partition string) bool { return strings.HasPrefix(partition, recordsTopic+"-") }
	if l.dead != nil && (l.round == 0 && p.Moved == 0 || slices.ContainsFunc(p.Offline, ours) || len(l.apache) == 0 && slices.ContainsFunc(p.Doubtful, ours)) {
		l.t.Errorf("with broker %d lost, %d partitions get new leaders, %v are in doubt and %v are offline", l.dead.ID, p.Moved, p.Doubtful, p.Offline)
	}
	return p
}

// compare checks that the new quorum's initial metadata equals the lost controllers' metadata at the end offset that the plan reported.
func (l *recoveryTest) compare(p plan) {
	l.t.Helper()
	taken := slices.IndexFunc(p.Copies, func(c planCopy) bool { return c.Path == p.TakenFrom })
	end := p.Copies[taken].EndOffset
	begun := l.stateAt(p.Written[0], metadata.EndOfLog)
	if !retentionhold.IsHeld(begun.Image, recordsTopic) {
		l.t.Errorf("the new quorum's initial metadata does not hold topic %s", recordsTopic)
	}
	holds := "/configs/controller/" + retentionhold.Resource().Name + "/"
	history, historyPath := historyid.Of(begun.Image), "/configs/controller/"+historyid.Resource().Name+"/"
	lost := 0
	for i := range l.Quorum.Controllers {
		old := filepath.Join(l.gone, fmt.Sprint(i))
		if _, err := os.Stat(old); err != nil {
			continue // This controller survived.
		}
		all := l.stateAt(old, metadata.EndOfLog)
		if all.Image.At().Offset < end-1 {
			continue // This controller was lagging.
		}
		known := l.stateAt(old, end-1)
		if before := historyid.Of(known.Image).ID; !slices.Contains(history.Ancestors, before) {
			l.t.Errorf("the new history %+v does not descend from %s", history, before)
		}
		for _, path := range []string{"/topics", "/configs", "/brokers", "/acls", "/quotas", "/features"} {
			l.differ(known, begun, path, func(d metadata.Difference) {
				if (strings.HasPrefix(d.Path, holds) || strings.HasPrefix(d.Path, historyPath)) && d.After != nil {
					return
				}
				if d.Before == nil || d.After == nil || l.dead == nil || !strings.Contains(d.Path+*d.Before, fmt.Sprint(l.dead.ID)) {
					l.t.Errorf("difference that the plan does not report: %+v", d)
				}
			})
		}
		later := 0
		l.differ(all, known, "/topics", func(metadata.Difference) { later++ })
		lost = max(lost, later)
	}
	l.t.Logf("the lost controllers had %d topic changes that had not reached any broker", lost)
}

func (l *recoveryTest) differ(a, b *metadata.State, path string, each func(metadata.Difference)) {
	l.t.Helper()
	err := metadata.Diff(a, b, path, func(d metadata.Difference) error {
		each(d)
		return nil
	})
	if err != nil {
		l.t.Fatal(err)
	}
}

func (l *recoveryTest) stateAt(dir string, at kafka.Offset) *metadata.State {
	l.t.Helper()
	m, err := metadata.Open(dir)
	if err != nil {
		l.t.Fatal(err)
	}
	defer m.Close() // read-only
	state, err := m.StateAt(at)
	if err != nil {
		l.t.Fatal(err)
	}
	return state
}

// concurrentRecoveries starts two recoveries. The second is rejected until the first is aborted.
func (l *recoveryTest) concurrentRecoveries(to string, copies []string) []string {
	first := filepath.Join(l.t.TempDir(), "first")
	l.recover("execute", append(copies, "--to", first, "--dry-run")...)
	l.decline("Replace the controller quorum of cluster "+l.Quorum.ClusterID, append([]string{"quorum", "recover", "execute", "--to", first}, copies...)...)
	if _, err := os.Stat(first); !os.IsNotExist(err) {
		l.t.Errorf("the dry run or the declined recovery left %s: %v", first, err)
	}
	l.recover("execute", append(copies, "--to", first)...)
	if out, code := l.run("quorum", "recover", "abort", first, copies[0], "--dry-run"); code != 0 {
		l.t.Fatalf("dry run of the abort: exit status %d\n%s", code, out)
	}
	l.decline("Abort recovery ", "quorum", "recover", "abort", first, copies[0])
	l.expectFailure([]string{"is already part of recovery", "recover abort"}, append([]string{"quorum", "recover", "execute", "--to", to}, copies...)...)
	if out, code := l.run("quorum", "recover", "abort", first, copies[0]); code != 0 {
		l.t.Fatalf("abort the first recovery: exit status %d\n%s", code, out)
	}
	return copies
}

// controllerSurvives gives one controller its disk back, and the controller keeps using that directory.
func (l *recoveryTest) controllerSurvives(_ string, copies []string) []string {
	i := l.random.IntN(len(l.Quorum.Controllers))
	if err := os.Rename(filepath.Join(l.gone, fmt.Sprint(i)), l.node(i).DataDir()); err != nil {
		l.t.Fatal(err)
	}
	return append(copies, l.node(i).DataDir())
}

// oldControllersComeBack restarts the old controllers, which have a majority and continue their log. Brokers that have made a recovery promise must
// not follow them.
func (l *recoveryTest) oldControllersComeBack(to string, copies []string) []string {
	l.recover("execute", append(copies, "--to", to)...)
	for i := range l.Quorum.Controllers {
		if err := os.Rename(filepath.Join(l.gone, fmt.Sprint(i)), l.node(i).DataDir()); err != nil {
			l.t.Fatal(err)
		}
	}
	l.Quorum.Start(l.ctx, l.t)
	if err := l.tryCreate("ghost"); err != nil {
		l.t.Errorf("the old controllers have a majority but cannot create a topic: %v", err)
	}
	cluster.Kill(l.Quorum.Controllers...)
	for _, address := range l.addresses {
		if l.hasTopic(address, "ghost") {
			l.t.Errorf("%s followed the old controllers", address)
		}
	}
	l.removeDisks(l.gone)
	return copies
}

// commandIsKilled kills the recovery command at a random time. The caller then runs it again.
func (l *recoveryTest) commandIsKilled(to string, copies []string) []string {
	time.Sleep(time.Until(l.killed.Add(quorumrecovery.MinSilence))) // The command would otherwise spend its time waiting for this.
	ctx, cancel := context.WithTimeout(l.ctx, time.Duration(l.random.IntN(1000))*time.Millisecond)
	defer cancel()
	args := append([]string{"quorum", "recover", "execute", "--to", to}, copies...)
	out, err := exec.CommandContext(ctx, l.node(0).Binary, args...).CombinedOutput()
	if err != nil && ctx.Err() == nil {
		l.t.Errorf("the command failed without being killed: %v\n%s", err, out)
	}
	return copies
}

// brokerDies kills a broker that has made a recovery promise. The broker must resume with its previous identity.
func (l *recoveryTest) brokerDies(to string, copies []string) []string {
	l.recover("execute", append(copies, "--to", to)...)
	b := l.kvorum[0]
	b.Kill()
	cluster.StartReady(l.ctx, l.t, b)
	return copies
}

// TestHungBrokerDoesNotShortenTheUnknownPeriod checks the time after which the plan says that changes may be lost.
func TestHungBrokerDoesNotShortenTheUnknownPeriod(t *testing.T) {
	t.Parallel()
	s := startQuorum(t.Context(), t, 1, "4.3-IV0")
	brokers := s.Quorum.StartKvorumBrokers(t.Context(), t, 2, nil)
	s.healthy()
	cluster.Kill(s.Quorum.Controllers...)
	brokers[1].Pause()
	defer brokers[1].Kill()
	lost := time.Now().Add(time.Second) // The broker may still be reading the last response.
	out, _ := s.run("quorum", "recover", "plan", "-o", "json", "--brokers", brokers[0].Client, "--timeout", "5s")
	var p struct {
		LastAnswerMs int64 `json:"last_answer_ms"`
	}
	if err := json.NewDecoder(strings.NewReader(out)).Decode(&p); err != nil || p.LastAnswerMs == 0 || p.LastAnswerMs > lost.UnixMilli() {
		t.Errorf("want a last response before %d: %v\n%s", lost.UnixMilli(), err, out)
	}
}

// TestCombinedNodesLost loses two of three combined nodes. The survivor keeps its partitions, and the other nodes replicate them from it.
func TestCombinedNodesLost(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	s := newOperator(ctx, t, cluster.StartCombined(ctx, t, 3, nil))
	nodes, ids, clients := s.Nodes, []int32{1, 2, 3}, s.Bootstrap()
	l := s.startLoad(ids, clients)
	s.awaitProgress("a topic is created", &l.Created, time.Now())
	s.awaitProgress("a record is written", &l.Written, time.Now())
	l.Finish()
	cluster.Kill(nodes...)
	left := nodes[1]
	for _, n := range nodes {
		if n != left {
			s.loseDisk(n)
		}
	}
	to := filepath.Join(t.TempDir(), "new")
	s.expectFailure([]string{"are not responding"}, "quorum", "recover", "execute", left.DataDir(), "--to", to)
	out, code := s.run("quorum", "recover", "execute", left.DataDir(), "--lost", "1,3", "--to", to)
	if code != 0 || !strings.Contains(out, "its copy was read") {
		t.Fatalf("recovery: exit status %d\n%s", code, out)
	}
	for _, n := range nodes {
		n.Format(ctx, t, s.Quorum.ClusterID, "--import", filepath.Join(to, "1"), "--import", filepath.Join(to, "2"), "--import", filepath.Join(to, "3"))
	}
	s.Quorum.Start(ctx, t)
	s.healthy()
	l.Check(ctx, t, clients, waitTimeout)
}
