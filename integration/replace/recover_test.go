package replace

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

	"kvorum/admin"
	"kvorum/broker/recovery"
	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/nodedir"
)

// TestAllControllersLost takes the disks of all controllers away under load, again and again, and begins
// a new quorum with what brokers know. No broker is restarted for it, each goes on serving, and nothing
// that was acknowledged is missing. Every other time a broker is lost with them.
//
// KVORUM_RECOVERIES is how often, and KVORUM_SEED chooses the moments. Each time something else goes
// wrong besides.
func TestAllControllersLost(t *testing.T) { loseControllers(t) }

// TestAllControllersLostByOthers is the same with brokers of Apache's beside kvorum's.
func TestAllControllersLostByOthers(t *testing.T) {
	loseControllers(t, peer.Require(t, peer.V43), peer.Require(t, "4.4.0"))
}

// losses is a cluster that loses its controllers.
type losses struct {
	*story
	kvorum    []*cluster.Node
	apache    []*peer.Node
	addresses []string // of all brokers
	load      *load
	round     int
	random    *rand.Rand
	killed    time.Time     // when the controllers were
	gone      string        // the directories that are lost, which only the test can read
	dead      *cluster.Node // a broker that is lost with them, nil for none
}

func loseControllers(t *testing.T, apache ...*peer.Kit) {
	rounds, seed := number(t, "KVORUM_RECOVERIES"), number(t, "KVORUM_SEED")
	ctx, cancel := context.WithTimeout(t.Context(), time.Duration(rounds)*10*time.Minute)
	defer cancel()
	l := &losses{
		story:  &story{t: t, ctx: ctx, q: cluster.StartKvorum(ctx, t, cluster.Options{Size: 3, ReleaseVersion: "4.3-IV0"})},
		random: rand.New(rand.NewPCG(uint64(seed), 5)),
	}
	var ids []int32
	if len(apache) > 0 {
		l.apache = l.q.Brokers(ctx, t, apache[0].StartDriver(t), nil, apache...)
	}
	l.kvorum = l.q.StartKvorumBrokers(ctx, t, 3-min(1, len(apache)), nil)
	for _, b := range l.kvorum {
		ids, l.addresses = append(ids, b.ID), append(l.addresses, b.Client)
	}
	for _, b := range l.apache {
		ids, l.addresses = append(ids, b.ID), append(l.addresses, b.Listener)
	}
	l.load = l.startLoad(ids, l.addresses)
	l.goesOn("a topic is created", &l.load.created, time.Now())
	faults := []fault{l.twoRecoverAtOnce, l.controllerIsLeft, l.killedWhileItRecovers, l.brokerDies}
	if len(apache) == 0 { // brokers of Apache's would follow the old controllers
		faults = slices.Insert(faults, 1, l.oldControllersComeBack)
	}
	for n := range rounds {
		l.lose(n, faults[(n+seed-1)%len(faults)])
	}
	l.load.finish()
	l.load.check(ctx, t, l.addresses)
	created, deleted, records := l.load.history.Counts()
	t.Logf("%d times all controllers were lost, from seed %d: %d topics created, %d deleted, %d records acknowledged, none of it missing",
		rounds, seed, created, deleted, records)
}

// number is that of an environment variable, or 1.
func number(t *testing.T, name string) int {
	t.Helper()
	n, err := strconv.Atoi(os.Getenv(name))
	if err != nil && os.Getenv(name) != "" || n < 0 {
		t.Fatalf("%s=%q is not a number above 0", name, os.Getenv(name))
	}
	return max(1, n)
}

// fault is something that happens between the promise of the brokers and the start of the new quorum. It may
// add to the copies that there are.
type fault func(to string, copies []string) []string

// plan is what `quorum recover` prints, as far as the test compares it.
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

// lose loses all controllers, and begins a new quorum.
func (l *losses) lose(n int, happens fault) {
	l.t.Helper()
	time.Sleep(time.Duration(l.random.IntN(500)) * time.Millisecond) // so that each loss meets another moment
	l.killed = time.Now()
	for i := range l.q.Controllers {
		l.node(i).Kill()
	}
	l.gone = filepath.Join(l.t.TempDir(), "gone")
	l.takeDisks(l.gone)
	l.goesOn("records are acknowledged without controllers", &l.load.written, time.Now())

	copies := []string{"--brokers=" + l.kvorum[0].Client}
	for _, b := range l.apache { // they may know more than kvorum's, and do not tell it by themselves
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
	copies = happens(to, copies)
	done := l.recover("execute", append(copies, "--to", to)...)
	var imports []string
	for _, dir := range done.Written {
		imports = append(imports, "--import", dir)
	}
	for i := range l.q.Controllers {
		l.node(i).Format(l.ctx, l.t, l.q.ClusterID, imports...)
	}
	began := time.Now()
	l.startControllers()
	l.goesOn("topics are created again", &l.load.created, began)
	l.goesOn("records are acknowledged under the new controllers", &l.load.written, time.Now())
	l.t.Logf("%d: topics were created again %v after the controllers were lost, %v after the new ones were started", n,
		time.Since(l.killed).Round(time.Millisecond), time.Since(began).Round(time.Millisecond))
	l.compare(done)
	if l.dead != nil {
		l.dead.Start(l.t)
		l.dead.WaitReady(l.ctx, l.t)
	}
	for _, address := range l.addresses {
		l.wait(address+" serves still", func() bool { return l.sees(address, recordsTopic) })
	}
	if err := os.RemoveAll(l.gone); err != nil {
		l.t.Fatal(err)
	}
}

// startControllers starts the new ones, and may take the power from one of them while they agree who they are.
func (l *losses) startControllers() {
	l.t.Helper()
	for _, c := range l.q.Controllers {
		c.Start(l.t)
	}
	if l.random.IntN(2) == 0 {
		time.Sleep(time.Duration(l.random.IntN(500)) * time.Millisecond)
		dies := l.node(l.random.IntN(len(l.q.Controllers)))
		dies.Kill()
		dies.Start(l.t)
	}
	for _, c := range l.q.Controllers {
		c.WaitReady(l.ctx, l.t)
	}
}

// takeDisks moves the controllers' directories to where none of them finds them.
func (l *losses) takeDisks(to string) {
	l.t.Helper()
	for i := range l.q.Controllers {
		if err := os.MkdirAll(to, 0o755); err != nil {
			l.t.Fatal(err)
		}
		if err := os.Rename(l.node(i).DataDir(), filepath.Join(to, fmt.Sprint(i))); err != nil {
			l.t.Fatal(err)
		}
	}
}

func (l *losses) recover(verb string, args ...string) (p plan) {
	l.t.Helper()
	out, code := l.run(append([]string{"quorum", "recover", verb, "-o", "json"}, args...)...)
	if err := json.Unmarshal([]byte(out), &p); code != 0 || err != nil {
		l.t.Fatalf("quorum recover %s: exit code %d, %v\n%s", verb, code, err, out)
	}
	if l.dead == nil && len(p.Doubtful)+len(p.Offline) > 0 {
		l.t.Errorf("all brokers answer, and partitions are in doubt (%v) or offline (%v)", p.Doubtful, p.Offline)
	}
	// Two replicas have each record, and only one is lost. Apache's do not tell how long their logs are.
	ours := func(partition string) bool { return strings.HasPrefix(partition, recordsTopic+"-") }
	if l.dead != nil && (l.round == 0 && p.Moved == 0 || slices.ContainsFunc(p.Offline, ours) || len(l.apache) == 0 && slices.ContainsFunc(p.Doubtful, ours)) {
		l.t.Errorf("broker %d is lost: %d partitions have other leaders, %v are in doubt, %v are offline", l.dead.ID, p.Moved, p.Doubtful, p.Offline)
	}
	return p
}

// compare compares what the lost controllers had with what the new ones begin with: up to the end that the
// plan has named it is the same.
func (l *losses) compare(p plan) {
	l.t.Helper()
	taken := slices.IndexFunc(p.Copies, func(c planCopy) bool { return c.Path == p.TakenFrom })
	end := p.Copies[taken].EndOffset
	begun := l.stateAt(p.Written[0], admin.EndOfLog)
	lost := 0
	for i := range l.q.Controllers {
		old := filepath.Join(l.gone, fmt.Sprint(i))
		if _, err := os.Stat(old); err != nil {
			continue // it is not lost
		}
		all := l.stateAt(old, admin.EndOfLog)
		if all.Image.At().Offset < end-1 {
			continue // it was behind
		}
		known := l.stateAt(old, end-1)
		for _, path := range []string{"/topics", "/configs", "/brokers", "/acls", "/quotas", "/features"} {
			l.differ(known, begun, path, func(d admin.Difference) {
				if d.Before == nil || d.After == nil || l.dead == nil || !strings.Contains(d.Path+*d.Before, fmt.Sprint(l.dead.ID)) {
					l.t.Errorf("the plan says nothing of it: %+v", d)
				}
			})
		}
		later := 0
		l.differ(all, known, "/topics", func(admin.Difference) { later++ })
		lost = max(lost, later)
	}
	l.t.Logf("the lost controllers had %d changes of topics that no broker had heard of", lost)
}

func (l *losses) differ(a, b *admin.State, path string, each func(admin.Difference)) {
	l.t.Helper()
	err := admin.Diff(a, b, path, func(d admin.Difference) error {
		each(d)
		return nil
	})
	if err != nil {
		l.t.Fatal(err)
	}
}

func (l *losses) stateAt(dir string, at kafka.Offset) *admin.State {
	l.t.Helper()
	m, err := admin.OpenMetadata(dir)
	if err != nil {
		l.t.Fatal(err)
	}
	defer m.Close() // only read
	state, err := m.StateAt(at)
	if err != nil {
		l.t.Fatal(err)
	}
	return state
}

// twoRecoverAtOnce: one of them has to give up.
func (l *losses) twoRecoverAtOnce(to string, copies []string) []string {
	first := filepath.Join(l.t.TempDir(), "first")
	l.recover("execute", append(copies, "--to", first)...)
	l.refused([]string{"takes part in recovery", "recover abort"}, append([]string{"quorum", "recover", "execute", "--to", to}, copies...)...)
	if out, code := l.run("quorum", "recover", "abort", first, copies[0]); code != 0 {
		l.t.Fatalf("the first recovery is given up: exit code %d\n%s", code, out)
	}
	return copies
}

// controllerIsLeft: one of them has its disk still, and goes on with it.
func (l *losses) controllerIsLeft(_ string, copies []string) []string {
	i := l.random.IntN(len(l.q.Controllers))
	if err := os.Rename(filepath.Join(l.gone, fmt.Sprint(i)), l.node(i).DataDir()); err != nil {
		l.t.Fatal(err)
	}
	return append(copies, l.node(i).DataDir())
}

// oldControllersComeBack: they are a majority, and go on with their log. Brokers that have promised do not
// follow them.
func (l *losses) oldControllersComeBack(to string, copies []string) []string {
	l.recover("execute", append(copies, "--to", to)...)
	for i := range l.q.Controllers {
		if err := os.Rename(filepath.Join(l.gone, fmt.Sprint(i)), l.node(i).DataDir()); err != nil {
			l.t.Fatal(err)
		}
	}
	l.q.Start(l.ctx, l.t)
	if err := l.askFor("ghost"); err != nil {
		l.t.Errorf("the old controllers create no topic, though they are a majority: %v", err)
	}
	for i := range l.q.Controllers {
		l.node(i).Kill()
	}
	for _, address := range l.addresses {
		if l.sees(address, "ghost") {
			l.t.Errorf("%s has followed the old controllers", address)
		}
	}
	l.takeDisks(l.gone)
	return copies
}

// killedWhileItRecovers: the command is killed at any moment, and is run again.
func (l *losses) killedWhileItRecovers(to string, copies []string) []string {
	time.Sleep(time.Until(l.killed.Add(recovery.MinSilence))) // it would wait for that
	ctx, cancel := context.WithTimeout(l.ctx, time.Duration(l.random.IntN(1000))*time.Millisecond)
	defer cancel()
	args := append([]string{"quorum", "recover", "execute", "--to", to}, copies...)
	out, err := exec.CommandContext(ctx, l.node(0).Binary, args...).CombinedOutput()
	if err != nil && ctx.Err() == nil {
		l.t.Errorf("it was not killed, and fails: %v\n%s", err, out)
	}
	return copies
}

// brokerDies: one that has promised is killed, and goes on as who it was.
func (l *losses) brokerDies(to string, copies []string) []string {
	l.recover("execute", append(copies, "--to", to)...)
	b := l.kvorum[0]
	b.Kill()
	b.Start(l.t)
	b.WaitReady(l.ctx, l.t)
	return copies
}

// TestCombinedNodesLost loses two of three nodes that are controller and broker. The third one goes on
// with its partitions, and gives them to the others.
func TestCombinedNodesLost(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	t.Setenv("XDG_CONFIG_HOME", t.TempDir()) // commands that name no brokers would take those of the user's profile
	nodes := cluster.StartKvorumCombined(ctx, t, 3, nil)
	s := &story{t: t, ctx: ctx, q: &cluster.Quorum{}}
	var ids []int32
	var clients []string
	for _, n := range nodes {
		s.q.Controllers, s.q.Addresses = append(s.q.Controllers, n), append(s.q.Addresses, n.Address)
		ids, clients = append(ids, n.ID), append(clients, n.Client)
	}
	meta, err := nodedir.ReadMeta(nodes[0].DataDir())
	if err != nil {
		t.Fatal(err)
	}
	l := s.startLoad(ids, clients)
	s.goesOn("a topic is created", &l.created, time.Now())
	s.goesOn("a record is written", &l.written, time.Now())
	l.finish()
	for _, n := range nodes {
		n.Kill()
	}
	left := nodes[1]
	for _, n := range nodes {
		if n != left {
			s.loseDisk(n)
		}
	}
	to := filepath.Join(t.TempDir(), "new")
	s.refused([]string{"do not respond"}, "quorum", "recover", "execute", left.DataDir(), "--to", to)
	out, code := s.run("quorum", "recover", "execute", left.DataDir(), "--lost", "1,3", "--to", to)
	if code != 0 || !strings.Contains(out, "its copy was read") {
		t.Fatalf("the recovery: exit code %d\n%s", code, out)
	}
	for _, n := range nodes {
		n.Format(ctx, t, meta.ClusterID, "--import", filepath.Join(to, "1"), "--import", filepath.Join(to, "2"), "--import", filepath.Join(to, "3"))
	}
	s.q.Start(ctx, t)
	s.healthy()
	l.check(ctx, t, clients)
}
