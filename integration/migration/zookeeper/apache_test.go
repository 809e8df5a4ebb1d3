//go:build processes

package zookeeper

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
	"kvorum/internal/testkit/testtier"
	"kvorum/migration/kraft"
)

// TestFromApacheKRaft migrates a secured Apache Kafka 4.3 cluster with dedicated controllers to kvorum under load, back to Apache Kafka, and to
// kvorum again.
//
// To migrate, the test stops the controllers and imports the logs of a majority into kvorum's controllers. These start at the same endpoints, with
// the configs from the plan. To go back, it exports the metadata. After each move, `kvorum migrate kraft verify` must report that nothing is missing.
// Finally, kvorum's brokers take over the log directories one at a time.
//
// No client is restarted, and no broker is restarted for a change of controllers. An operation that the ACLs deny must never be allowed.
func TestFromApacheKRaft(t *testing.T) {
	e := secureKRaft(t)
	m, c, adm := startKRaft(t, e)
	createTopic(m.ctx, t, adm, "orders")
	aclProbe := (&securedCluster{Cluster: c, authority: e.authority}).aclProbe(m.ctx, t, adm)
	token := newToken(m.ctx, t, adm)
	m.fromApache(c, adm)
	aclProbe.check(m.ctx, t)
	token.check(m.ctx, t, c, adm)
}

// TestFromOtherApacheKRaft is like TestFromApacheKRaft for an unsecured cluster and for a cluster that uses only mutual TLS. It runs in .ci/soak.
func TestFromOtherApacheKRaft(t *testing.T) {
	testtier.Soak(t, "KVORUM_SECURED_ROUNDS")
	for name, security := range map[string]func(*testing.T) *kraftSecurity{
		"open": func(*testing.T) *kraftSecurity { return &kraftSecurity{} }, "certificates": mutualTLSKRaft,
	} {
		t.Run(name, func(t *testing.T) {
			m, c, adm := startKRaft(t, security(t))
			m.fromApache(c, adm)
		})
	}
}

// startKRaft starts three Apache Kafka controllers and three brokers, and populates the cluster.
func startKRaft(t *testing.T, e *kraftSecurity) (*kraftMigration, *Cluster, *kadm.Client) {
	t.Helper()
	kit := peer.Require(t, peer.V43)
	d := kit.StartDriver(t)
	m := &kraftMigration{t: t, ctx: peer.WithClientOptions(t.Context(), e.toBrokers...), controllerCtx: peer.WithClientOptions(t.Context(), e.toControllers...),
		security: e,
		binary:   cluster.Binary(t)}
	m.q = cluster.StartApache(m.controllerCtx, t, kit, d, cluster.Options{Size: 3, Properties: e.controllers, Scram: e.scram})
	properties := map[string]string{"min.insync.replicas": "2", "offsets.topic.num.partitions": "5"}
	maps.Copy(properties, e.brokers)
	c := &Cluster{Brokers: m.q.Brokers(m.ctx, t, d, properties, kit, kit, kit), ClientOpts: e.toBrokers}
	adm := kadm.NewClient(c.Client(t, kgo.MetadataMinAge(50*time.Millisecond)))
	createTopic(m.ctx, t, adm, "load")
	filler := &filler{ctx: m.ctx, t: t, adm: adm}
	filler.topics(6, 3)
	filler.users()
	filler.quotas()
	filler.group(c)
	return m, c, adm
}

// fromApache runs the whole migration under load.
func (m *kraftMigration) fromApache(c *Cluster, adm *kadm.Client) {
	m.t.Helper()
	t, ctx := m.t, m.ctx
	w, groupConsumer := startWriter(t, c, "load"), startGroupConsumer(t, c, "load")
	m.w = w
	m.plan(c)
	before := describe(ctx, t, c)

	m.toKvorum()
	if out := m.verify(m.apache(0).DataDir()); strings.Contains(out, tokenSecretKey) {
		t.Errorf("verify did not confirm the delegation token secret:\n%s", out)
	}
	createTopic(ctx, t, adm, "by-kvorum")
	m.toApache()
	createTopic(ctx, t, adm, "by-apache")
	deleteTopic(ctx, t, adm, "by-kvorum")
	m.toKvorum()
	m.verify(m.apache(0).DataDir())
	createTopic(ctx, t, adm, "by-kvorum")
	deleteTopic(ctx, t, adm, "by-apache")
	if out, err := m.run(slices.Concat([]string{"migrate", "kraft", "verify", m.apache(0).DataDir(), "--bootstrap-controller", m.addresses()},
		m.security.options)...); err == nil || !strings.Contains(out, "missing   /topics/by-apache\n") {
		t.Errorf("verify after a topic was deleted: %v\n%s", err, out)
	}

	if m.security.scram != "" {
		checkUnchanged(t, before, describe(ctx, t, c))
		m.checkFeatureUpgrade(adm)
		// Apache Kafka's controllers had stored their own default, which the final comparison expects.
		m.must("cluster", "config", "set", "min.insync.replicas=1")
	}

	start := time.Now()
	for i := range c.Brokers {
		c.takeOver(ctx, t, adm, i)
	}
	m.phase("three brokers taken over", start)
	createTopic(ctx, t, adm, "without-java")
	checkUnchanged(t, before, describe(ctx, t, c))
	w.check(ctx, t, c, "load")
	groupConsumer.check(ctx, t, w.written)
}

// kraftMigration moves a cluster between Apache Kafka's controllers and kvorum's controllers.
type kraftMigration struct {
	t *testing.T
	// ctx carries the credentials for requests to brokers, and controllerCtx the credentials for requests to controllers.
	ctx, controllerCtx context.Context
	security           *kraftSecurity
	q                  *cluster.Quorum // Apache Kafka's controllers
	w                  *writer
	planFile           string
	binary             string
	files              []map[string]string // configs of kvorum's controllers, from the plan
	kvorums            []*cluster.Node     // kvorum's controllers that are running or ran last
}

func (m *kraftMigration) phase(name string, start time.Time) {
	m.t.Helper()
	m.t.Logf("%-40s %8v, longest producer gap %v", name, time.Since(start).Round(time.Millisecond), m.w.gap().Round(time.Millisecond))
}

func (m *kraftMigration) apache(i int) *peer.Node { return m.q.Controllers[i].(*peer.Node) }

func (m *kraftMigration) addresses() string { return strings.Join(m.q.Addresses, ",") }

func (m *kraftMigration) run(args ...string) (string, error) {
	out, err := exec.CommandContext(m.ctx, m.binary, args...).CombinedOutput()
	return string(out), err
}

func (m *kraftMigration) must(args ...string) string {
	m.t.Helper()
	out, err := m.run(args...)
	if err != nil {
		m.t.Fatalf("kvorum %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

// plan checks that the migration plan has no blockers and includes the config lines for every controller. For a secured cluster, it uses a profile
// that holds the client configs for both brokers and controllers.
func (m *kraftMigration) plan(c *Cluster) {
	m.t.Helper()
	args := []string{"migrate", "kraft", "plan", "--check", "--to-kvorum-brokers", "-o", "json"}
	if m.security.files == nil {
		args = append(args, "--bootstrap-controller", m.addresses())
	} else {
		m.t.Setenv("XDG_CONFIG_HOME", m.t.TempDir())
		m.must("profile", "create", "closed", "--brokers", c.Brokers[0].Listener, "--controllers", m.addresses(),
			"--command-config", m.security.files[0], "--controller-config", m.security.files[1])
	}
	var p kraft.Plan
	kvorum(m.ctx, m.t, 0, &p, args...)
	if p.ClusterID != m.q.ClusterID || p.KRaftVersion != 1 || len(p.Controllers) != 3 || len(p.Brokers) != 3 || p.Counts.Topics < 7 ||
		p.Counts.Users == 0 || p.Counts.Quotas == 0 || len(p.Steps[0].Nodes) != 3 {
		m.t.Errorf("unexpected plan %+v", p)
	}
	saved, err := json.Marshal(p)
	if err != nil {
		m.t.Fatal(err)
	}
	m.planFile = filepath.Join(m.t.TempDir(), "plan.json")
	if err := os.WriteFile(m.planFile, saved, 0o600); err != nil {
		m.t.Fatal(err)
	}
	for i, n := range p.Steps[0].Nodes {
		if want := "listeners=CONTROLLER://" + m.q.Addresses[i]; !slices.Contains(n.Add, want) {
			m.t.Errorf("the plan's config lines for %s do not include %s: %q", n.Node, want, n.Add)
		}
		m.files = append(m.files, m.security.fill(m.t, n.Add))
	}
}

// verify checks that the running controllers have all the metadata in a stopped controller's directory, and the configs in the plan.
func (m *kraftMigration) verify(stopped string) string {
	m.t.Helper()
	args := []string{"migrate", "kraft", "verify", stopped, "--plan", m.planFile, "--allow", "setting-withheld"}
	if m.security.files == nil { // A secured cluster has a profile.
		args = append(args, "--bootstrap-controller", m.addresses())
	}
	return m.must(args...)
}

// toKvorum replaces Apache Kafka's controllers with kvorum's controllers.
func (m *kraftMigration) toKvorum() {
	m.t.Helper()
	start := time.Now()
	for _, n := range m.q.Controllers {
		n.Stop(m.t)
	}
	var imports []string
	for i := range 2 { // the third controller has lost its disk; the other two are a majority
		imports = append(imports, "--import", m.apache(i).DataDir())
	}
	m.kvorums = m.q.Successors(m.t, m.files...)
	digests := map[string]bool{}
	for _, n := range m.kvorums {
		output := m.must(append([]string{"storage", "format", "-t", m.q.ClusterID, "-c", n.PropertiesFile(), "-o", "json"}, imports...)...)
		digests[regexp.MustCompile(`"digest": "\w+"`).FindString(output)] = true
	}
	if len(digests) != 1 || digests[""] {
		m.t.Errorf("the controllers' import digests are %v, want one digest", digests)
	}
	cluster.StartReady(m.controllerCtx, m.t, m.kvorums...)
	m.phase("switched to kvorum controllers", start)
}

// toApache exports the metadata of kvorum's controllers to Apache Kafka's controllers, and starts those.
func (m *kraftMigration) toApache() {
	m.t.Helper()
	start := time.Now()
	for _, n := range m.kvorums {
		n.Stop(m.t)
	}
	from := m.longest()
	for i := range m.q.Controllers {
		dir := m.apache(i).DataDir()
		if err := os.RemoveAll(dir); err != nil {
			m.t.Fatal(err)
		}
		m.must("metadata", "export", from, "--to", dir, "--node-id", fmt.Sprint(m.apache(i).ID))
	}
	cluster.StartReady(m.controllerCtx, m.t, m.q.Controllers...)
	for _, address := range m.q.Addresses { // An Apache Kafka controller listens before it has loaded the metadata.
		waitUntil(m.t, "the controller at "+address+" to describe the quorum", func() bool {
			_, err := m.run(slices.Concat([]string{"quorum", "status", "--bootstrap-controller", address}, m.security.options)...)
			return err == nil
		})
	}
	m.phase("switched to Apache Kafka controllers", start)
	m.verify(from)
}

// longest returns the directory of the kvorum controller with the highest log end offset.
func (m *kraftMigration) longest() (dir string) {
	m.t.Helper()
	best := -1
	for _, n := range m.kvorums {
		fields := strings.Fields(m.must("metadata", "cat", n.DataDir(), "/position/offset"))
		end, err := strconv.Atoi(fields[len(fields)-1])
		if err != nil {
			m.t.Fatal(err)
		}
		if end > best {
			best, dir = end, n.DataDir()
		}
	}
	return dir
}
