//go:build linux

// Package mirrored adds a second cluster to the torture test, and follows docs/operate/mirrors.md between the two. One model describes the topics of
// both clusters, so every replica of either must have the same records at the same offsets.
package mirrored

import (
	"context"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"kvorum/admin/mirrors"
	"kvorum/integration/kit/history"
	"kvorum/integration/torture/age"
	"kvorum/integration/torture/oracle"
	"kvorum/integration/torture/plan"
	"kvorum/integration/torture/site"
	"kvorum/integration/torture/workload"
)

// prefix starts the names of the mirrored topics, their group and their transactional IDs.
const prefix = "mirrored-"

func retained(d time.Duration) history.Retention {
	return history.Retention{Ms: d.Milliseconds(), Bytes: history.Unlimited}
}

var specs = []workload.Spec{
	{Name: prefix + "events", Partitions: 1, Retention: retained(age.Day)},
	{Name: prefix + "history", Partitions: 1, Retention: retained(2 * age.Week)},
	{Name: prefix + "table", Partitions: 2, Retention: history.Forever, Compacted: true},
}

// Pair is two clusters with the mirror dr between them. Each cutover swaps their roles.
type Pair struct {
	// Operating is held by the one step that acts on the mirror. It guards all fields. Converge and Audit acquire it themselves.
	Operating sync.Mutex
	// The applications use Primary, and Standby mirrors it.
	Primary, Standby *site.Cluster

	topics       []*workload.Topic
	clients      *workload.Topics
	transactions *workload.Transactions
	group        *group
	stopTasks    func()
	// gaps has the names of the partitions for which health has reported a gap since the mirror last caught up.
	gaps map[string]bool
}

// Start starts the second cluster, creates the topics and their mirror, and starts the applications.
func Start(ctx context.Context, main *site.Cluster, seed uint64) *Pair {
	s := main.Site
	second := s.StartCluster(ctx, "second", plan.Layout{Mirror: true})
	p := &Pair{Primary: main, Standby: second, clients: workload.NewTopics(main, ^seed), gaps: map[string]bool{}}
	for _, spec := range specs {
		t, err := p.clients.Create(ctx, spec)
		s.Must(err)
		p.topics = append(p.topics, t)
	}
	p.clients.Close()
	p.transactions, p.group = &workload.Transactions{Topics: p.clients, Prefix: prefix}, newGroup(p.topics)
	s.Must(site.RetryFor(ctx, workload.ProgressTimeout, func(ctx context.Context) error {
		if _, err := status(ctx, p.Standby); err == nil {
			return nil
		}
		if err := p.Standby.Health(ctx).Err(); err != nil {
			return err
		}
		return p.Standby.Run(ctx, "mirror create dr %s --topics %s.* --groups %[2]s.* --replicas 3", sourceFlags(main), prefix).Err()
	}))
	p.startApplications()
	s.Must(site.RetryFor(ctx, workload.ProgressTimeout, p.attend))
	return p
}

func (p *Pair) startApplications() {
	p.clients.Cluster, p.group.cluster = p.Primary, p.Primary
	for _, t := range p.topics {
		t.Cluster = p.Primary
		p.clients.Add(t)
	}
	p.stopTasks = site.Background(p.Primary.Site.T.Context(), p.transactions.Run, workload.Sessions(p.clients.NewRand(), p.group.consume))
}

func (p *Pair) stopApplications() {
	p.stopTasks()
	p.clients.Close()
}

// Run implements workload.Workload. The applications are already running, and a cutover restarts them.
func (p *Pair) Run(ctx context.Context) {
	<-ctx.Done()
	p.Operating.Lock()
	defer p.Operating.Unlock()
	p.stopApplications()
}

// Audit implements workload.Workload. The primary comes first, because it shows which records have survived a failover.
func (p *Pair) Audit(ctx context.Context) {
	p.Operating.Lock()
	defer p.Operating.Unlock()
	var audits sync.WaitGroup
	defer audits.Wait()
	audits.Go(func() { p.transactions.Audit(ctx) })
	audits.Go(func() { p.group.audit(ctx, p.Standby) })
	oracle.AuditReplicas(ctx, p.Primary, p.topics)
	oracle.AuditReplicas(ctx, p.Standby, p.topics)
}

func status(ctx context.Context, c *site.Cluster) (m mirrors.Mirror, err error) {
	err = c.Query(ctx, "mirror status dr -o json --timeout 5s").Decode(&m)
	return m, err
}

// credentials returns the path of a cluster's admin.properties from the workstation of the other cluster.
func credentials(c *site.Cluster) string { return filepath.Join("..", c.Name, "admin.properties") }

func sourceFlags(c *site.Cluster) string {
	return "--source " + strings.Join(c.Bootstrap(), ",") + " --source-config " + credentials(c)
}
