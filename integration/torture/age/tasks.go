package age

import (
	"strings"
	"time"

	"kvorum/internal/periodic"
)

const (
	// short is enough for a task that has work every few seconds, whatever the faults.
	short = 150 * time.Second
	// long is enough for a task that waits for an expiry, a particular workload or a dependency that faults can take away.
	long = 8 * time.Minute
)

// task is a background task that a run must complete at least once.
type task struct {
	name string
	// metric is a counter that 0.9.0 also exports. If it is empty, the task has a series of periodic.Metric.
	metric string
	within time.Duration
	needs  Features
	// brokerOnly means that combined nodes do not run the task.
	brokerOnly bool
}

var tasks = []task{
	{name: "offset_expiry", metric: "kafka_group_coordinator_offset_expiration_total", within: long},
	{name: "remote_copy", metric: "kafka_broker_topic_remote_copy_bytes_total", within: short, needs: Features{Tiered: true}},
	{name: "balancer_evaluation", metric: "kvorum_balancer_evaluations_total", within: short, needs: Features{Balancer: true}},
	{name: periodic.Checkpoint.String(), within: short},
	{name: periodic.WALCheckpoint.String(), within: long, needs: Features{Flushed: true}},
	{name: periodic.Retention.String(), within: long},
	{name: periodic.LocalRetention.String(), within: long, needs: Features{Tiered: true}},
	{name: periodic.FileDeletion.String(), within: short},
	{name: periodic.Compaction.String(), within: short},
	{name: periodic.OffsetsCompaction.String(), within: short},
	{name: periodic.TransactionsCompaction.String(), within: long},
	{name: periodic.ProducerExpiry.String(), within: long},
	{name: periodic.TransactionalIDExpiry.String(), within: long},
	{name: periodic.TokenExpiry.String(), within: long},
	{name: periodic.DeletedTopicExpiry.String(), within: long},
	{name: periodic.ShareStatePrune.String(), within: long},
	{name: periodic.CoordinatorConfirmation.String(), within: short},
	{name: periodic.SetAsideCheck.String(), within: short, needs: Features{Hooks: true}},
	{name: periodic.StrayCheck.String(), within: short},
	{name: periodic.PurgeQuery.String(), within: long},
	{name: periodic.Scrub.String(), within: long, needs: Features{Hooks: true}},
	{name: periodic.MetadataVerification.String(), within: short, needs: Features{Hooks: true}},
	{name: periodic.LeaderRebalance.String(), within: long},
	{name: periodic.ControllerSnapshot.String(), within: short},
	{name: periodic.ControllerLogTrim.String(), within: long},
	{name: periodic.BrokerLogTrim.String(), within: long, brokerOnly: true},
	{name: periodic.RaftCompaction.String(), within: short, needs: Features{Hooks: true}},
	{name: periodic.RemoteAudit.String(), within: long, needs: Features{Tiered: true}},
	{name: periodic.RemoteRetention.String(), within: long, needs: Features{Tiered: true}},
	{name: periodic.RemoteSweep.String(), within: long, needs: Features{Tiered: true}},
	{name: periodic.CatalogCheckpoint.String(), within: long, needs: Features{Tiered: true}},
	{name: periodic.MetadataBackup.String(), within: short, needs: Features{Tiered: true}},
	{name: periodic.LogBackup.String(), within: long, needs: Features{Tiered: true}},
	{name: periodic.BackupSweep.String(), within: long, needs: Features{Tiered: true}},
	{name: periodic.MirrorSync.String(), within: long, needs: Features{Mirror: true}},
}

// read reports whether the scraped node can report the task, and whether it has completed the task.
func (k task) read(series map[string]float64) (reportable, completed bool) {
	if k.metric == "" {
		n, exported := series[periodic.Metric+`{task="`+k.name+`"}`]
		_, controller := series["kafka_controller_active_controller_count"]
		return exported && (!k.brokerOnly || !controller), n > 0
	}
	for key, n := range series {
		if name, _, _ := strings.Cut(key, "{"); name == k.metric && n > 0 {
			return true, true
		}
	}
	return true, false
}

func (f Features) includes(g Features) bool {
	return (f.Tiered || !g.Tiered) && (f.Flushed || !g.Flushed) && (f.Balancer || !g.Balancer) && (f.Mirror || !g.Mirror) && (f.Hooks || !g.Hooks)
}

// Tasks tracks which background tasks have completed on any node. The zero value is ready to use. It is not safe for concurrent use.
type Tasks struct {
	scrapes int
	// reportable counts, for each task, the scrapes of nodes that could have reported it.
	reportable map[string]int
	completed  map[string]bool
}

// Observe records one scrape of one node. The keys have the form name{labels}. Scrape all nodes regularly, including a mirror's destination, because
// a restart resets their counters.
func (t *Tasks) Observe(series map[string]float64) {
	if len(series) == 0 {
		return
	}
	if t.scrapes++; t.completed == nil {
		t.reportable, t.completed = map[string]int{}, map[string]bool{}
	}
	for _, k := range tasks {
		reportable, completed := k.read(series)
		if reportable {
			t.reportable[k.name]++
		}
		t.completed[k.name] = t.completed[k.name] || completed
	}
}

// Incomplete returns the names of the tasks that should have completed in a run of the given length, but never did. For each task, the length is
// reduced by the share of scrapes that could not report the task, such as scrapes of broker-only nodes. Without any scrape, no task is excused.
func (t *Tasks) Incomplete(f Features, elapsed time.Duration) (names []string) {
	for _, k := range tasks {
		observed := elapsed
		if t.scrapes > 0 {
			observed = time.Duration(float64(elapsed) * (float64(t.reportable[k.name]) / float64(t.scrapes)))
		}
		if f.includes(k.needs) && observed >= k.within && !t.completed[k.name] {
			names = append(names, k.name)
		}
	}
	return names
}
