package cluster

import (
	"maps"
	"slices"

	"kvorum/integration/sim/internal/network"
	"kvorum/internal/kafka"
	"kvorum/protocol/load"
	"kvorum/quorum/balancer"
	quorum "kvorum/quorum/core"
)

// The simulated logs are tiny, so brokers report modeled sizes and rates. Each partition has a fixed size and rate, and a follower reports the share of
// the size that it has replicated.

const (
	diskBytes     = 5 << 30
	diskThreshold = 80 // kvorum.balancer.disk.threshold.percent
	// rateNoisePercent is how much a reported rate differs from the real one. Noise must not make the balancer oscillate.
	rateNoisePercent = 2
)

// partitionLoad is the modeled size of a partition in bytes, and its produce rate in bytes per second.
type partitionLoad struct {
	bytes, rate int64
	noise       int64 // the error of the reported rate, in percent
}

// usedBytes returns a broker's disk usage once its replicas have caught up.
func (g *balancing) usedBytes(b *Broker) int64 {
	used := g.otherFiles[b.ID]
	for _, p := range b.Replicas {
		used += g.loads[p.Name].bytes
	}
	return used
}

// runTask collects the loads and runs the planner, as the controller's shell does off the loop. The cluster keeps changing during both, so the result can
// be out of date, or arrive in a later epoch. The shell always delivers a result, so the messages come from an address that no fault cuts off.
func (g *balancing) runTask(c *controllerNode, task *balancer.Task) {
	net, delay := g.w.Net, 0
	if g.delayedPlanning > 0 {
		g.w.Event("balancer result delayed")
		delay = g.rnd.IntN(network.LateSteps)
	}
	net.Send(network.Client, c.node(), func() {
		loads := g.collect(c, task)
		result := task.Run(loads)
		net.SendLate(network.Client, c.node(), delay, func() {
			if !slices.ContainsFunc(slices.Collect(maps.Values(loads)), func(b load.Broker) bool { return b.Problem == "" }) {
				g.audit.NoteNoReports()
			}
			c.inbox = append(c.inbox, quorum.BalancerResult{Result: result})
		})
	})
}

// collect returns the loads that a controller receives for a task.
func (g *balancing) collect(c *controllerNode, task *balancer.Task) load.Snapshot {
	// A balanced cluster near a threshold may cross it once because of noise. In the end, the noise therefore changes only just after a move.
	if !g.w.Healing || g.w.Now-g.audit.ChangedAt() < 3*balancerIntervalMs {
		for _, name := range g.w.Partitions() {
			g.loads[name].noise = g.rnd.Int64N(2*rateNoisePercent+1) - rateNoisePercent
		}
	}
	all := load.Snapshot{}
	for registered := range task.Image.Brokers() {
		b := g.w.Brokers[registered.ID]
		if !b.Running() || b.stalledDisk > 0 || !g.w.Net.Connected(c.node(), b.Node()) || g.delayedPlanning > 0 && g.rnd.IntN(4) == 0 {
			g.w.Event("load not reported")
			all[b.ID] = load.Broker{Problem: "the request timed out"}
			continue
		}
		all[b.ID] = g.report(b, task.Query)
	}
	return all
}

// report returns a broker's load. An earlier release reports only what DescribeLogDirs provides.
func (g *balancing) report(b *Broker, query load.Query) load.Broker {
	r := load.Broker{SizesOnly: b.earlierRelease(), Replicas: map[load.Key]load.Replica{}}
	used := g.otherFiles[b.ID]
	for _, p := range b.Replicas {
		model := g.loads[p.Name]
		replica := load.Replica{Partition: p.Name.Partition, Bytes: model.bytes}
		if end := g.w.Committed(p.Name).End; p.Leader == nil && p.Log.LogEnd() < end {
			replica.Bytes = model.bytes * int64(p.Log.LogEnd()) / int64(end)
		}
		if (p.leaderships > 0 || g.w.Healing) && !r.SizesOnly { // in the end, every rate has been measured
			replica.ProduceRate = model.rate * (100 + model.noise) / 100
			replica.FetchRate, replica.LeaderMs = 2*replica.ProduceRate, 60_000
		}
		if key := (load.Key{Topic: p.TopicID, Partition: p.Name.Partition}); query.All || slices.Contains(query.Partitions, key) {
			r.Replicas[key] = replica
		}
		used += replica.Bytes
	}
	if b.lowDisk > 0 {
		used = diskBytes
	}
	r.Dirs = []load.Dir{{Path: "/", TotalBytes: diskBytes, UsableBytes: max(0, diskBytes-used)}}
	if !r.SizesOnly {
		r.Dirs[0].ID, r.Latency = b.directory(), load.Latency{WindowMs: 5000, Requests: 1000}
	}
	return r
}

// growDiskUsage fills a disk with other files, so that a few replicas take it above the threshold. The files stay until the operator removes them.
func (g *balancing) growDiskUsage(b *Broker) {
	// The balancer relieves the disk of an earlier release only every two minutes, which is longer than a run.
	if g.filled == nil && g.otherFiles[b.ID] == 0 && !b.earlierRelease() {
		g.w.Tracef("other files fill the disk of broker %d", b.ID)
		g.w.Event("disk usage grew")
		g.filled, g.otherFiles[b.ID] = b, diskBytes*(diskThreshold-10)/100
	}
}

// heat multiplies the traffic of a partition for the rest of the run.
func (g *balancing) heat(name kafka.TopicPartition) {
	g.w.Tracef("%s becomes hot", name)
	g.w.Event("partition became hot")
	g.loads[name].rate = (10 + g.rnd.Int64N(20)) << 20
}
