//go:build processes

package balancer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/disk"
	"kvorum/internal/balance"
	"kvorum/internal/balance/balancetest"
	"kvorum/internal/kafka"
)

const (
	// Every scenario starts with two topics of basePartitions partitions. The partitions of the second are twice as large.
	basePartitions = 60
	// The hot topic is small, but has many consumers. All its replicas start on brokers 1 to 3, which leaves the counts within the tolerance.
	hotTopic       = "hot"
	hotPartitions  = 6
	hotRecordBytes = 16 << 10 // each partition receives one record per second
	hotConsumers   = 30
	// diskThreshold is the default of kvorum.balancer.disk.threshold.percent. The balancer empties a fuller disk down to diskTarget.
	diskThreshold, diskTarget = 0.80, 0.75
	filledPercent             = 83
)

// size is the amount of data and traffic with which a scenario runs.
type size struct {
	partitionBytes   int
	recordsPerSecond int // for each base topic
	recordBytes      int
}

// scenario is a disturbance that the balancer must correct without an operator.
type scenario struct {
	name string
	// grows is true if the cluster starts with three brokers instead of six.
	grows bool
	// smallDisk is true if broker 6 has a disk on which its replicas use about a sixth of the space.
	smallDisk bool
	disturb   func(*run)
	// goal returns an error until the disturbance has been corrected.
	goal func(*run, layout) error
	// end describes the goal for the lower bound on the bytes to copy.
	end balancetest.EndState
}

var scenarios = []scenario{
	{
		name: "grow", grows: true, disturb: func(r *run) { r.startSpares() }, goal: (*run).even,
		end: balancetest.EndState{Replicas: tolerance, Bytes: tolerance},
	},
	{
		name: "lose", disturb: (*run).loseBroker, goal: (*run).even,
		end: balancetest.EndState{Replicas: tolerance},
	},
	{
		name: "disk", smallDisk: true, disturb: func(r *run) { r.disks[6].FillTo(filledPercent) }, goal: (*run).diskRelieved,
		end: balancetest.EndState{DiskThreshold: diskThreshold, DiskTarget: diskTarget},
	},
	{
		name: "hot", disturb: (*run).createHotTopic, goal: (*run).trafficEven,
		end: balancetest.EndState{Replicas: tolerance, Traffic: tolerance},
	},
}

// run is one scenario on its own cluster, in auto mode and under load.
type run struct {
	*testbed
	scenario
	size size
	// Each broker has its own file system, so that it reports its own disk usage.
	disks     map[int32]*disk.Disk
	workloads []*workload
}

// startRun starts a cluster with the given configs of the balancer, and returns when it is balanced and under load. If interval is 0, it is the default.
func startRun(t testing.TB, s scenario, z size, interval time.Duration, configs ...string) *run {
	r := &run{testbed: formatTestbed(t), scenario: s, size: z, disks: map[int32]*disk.Disk{}}
	perBroker := int64(3*basePartitions*z.partitionBytes) * replicationFactor / 6
	for _, n := range slices.Concat(r.Nodes, r.spares) {
		capacity := max(24*perBroker, 1<<30)
		if s.smallDisk && n.ID == 6 {
			capacity = 6 * perBroker
		}
		r.disks[n.ID] = disk.MoveToSized(t, n, capacity)
	}
	r.start()
	r.kvorum("topic delete orders --yes") // The README's topic is empty, and moving it would cost nothing.
	if !s.grows {
		r.startSpares()
	}
	for i, topic := range []string{"small", "large"} {
		w := r.createWorkload(topic, basePartitions, (i+1)*z.partitionBytes)
		w.run(z.recordsPerSecond, z.recordBytes, 1)
		r.workloads = append(r.workloads, w)
	}
	if interval > 0 {
		r.setInterval(interval)
	}
	r.configure(append(configs, "mode=auto")...)
	r.converge(r.even)
	return r
}

func (r *run) loseBroker() {
	r.spares[2].Kill()
	r.forget(r.spares[2])
}

// diskRelieved requires even replica counts only of the other brokers, because disk usage has the higher priority.
func (r *run) diskRelieved(l layout) error {
	if used, total := r.disks[6].Usage(); float64(used) > diskThreshold*float64(total) {
		return fmt.Errorf("the disk of broker 6 is %d%% full", 100*used/total)
	}
	return errors.Join(evenAmong(r.brokerIDs()[:5], "replicas", l.replicaCounts()), evenAmong(r.brokerIDs(), "leaders", l.leaderCounts()))
}

func (r *run) createHotTopic() {
	assignment := make([][]int32, hotPartitions)
	for p := range assignment {
		assignment[p] = []int32{int32(p%3 + 1), int32((p+1)%3 + 1), int32((p+2)%3 + 1)}
	}
	r.NoError(cluster.CreateAssignedTopic(r.t.Context(), r.NewClient(), hotTopic, assignment))
	w := r.newWorkload(hotTopic, hotPartitions)
	w.run(hotPartitions, hotRecordBytes, hotConsumers)
	r.workloads = append(r.workloads, w)
}

// rates returns the bytes per second that the workloads write to and read from a partition of the topic.
func (r *run) rates(topic string) (produce, fetch int64) {
	if topic == hotTopic {
		return hotRecordBytes, hotRecordBytes * hotConsumers
	}
	rate := int64(r.size.recordsPerSecond * r.size.recordBytes / basePartitions)
	return rate, rate
}

func (r *run) trafficEven(l layout) error {
	traffic := l.sum(func(p kadm.PartitionDetail, broker int32) float64 {
		produce, fetch := r.rates(p.Topic)
		if broker == p.Leader {
			return float64(replicationFactor*produce + fetch)
		}
		return float64(produce)
	})
	return errors.Join(r.even(l), evenAmong(r.brokerIDs(), "traffic", traffic))
}

// outcome is what the balancer did about a disturbance.
type outcome struct {
	disturbed, converged time.Time
	// movesBegan and movesEnded are the polls before the first move and after the last one.
	movesBegan, movesEnded time.Time
	// copies is the number of replicas that were added, including any that were removed again. moved is their size, and bound is the least that any
	// balancer would have to copy. Both use the sizes at convergence.
	copies       int
	moved, bound int64
	layout       layout
}

// play disturbs the cluster and waits until it has converged.
func (r *run) play() (o outcome) {
	before := r.layout()
	o.disturbed = time.Now()
	r.disturb(r)
	model := r.modelBrokers()
	for name, p := range r.layout() {
		if name.Topic == hotTopic {
			before[name] = p
		}
	}
	var added []kafka.TopicPartition
	previous, polled := before, o.disturbed
	_, o.layout = r.converge(func(l layout) error {
		for name, p := range l {
			for _, id := range p.Replicas {
				if !slices.Contains(previous[name].Replicas, id) {
					added = append(added, name)
				}
			}
		}
		if l.movedSince(previous) != nil {
			if o.movesEnded = time.Now(); o.movesBegan.IsZero() {
				o.movesBegan = polled
			}
		}
		previous, polled = l, time.Now()
		return r.goal(r, l)
	})
	o.converged = time.Now()
	sizes := r.sizes()
	for _, name := range added {
		o.copies, o.moved = o.copies+1, o.moved+sizes[name]
	}
	for name, p := range before {
		produce, fetch := r.rates(name.Topic)
		model.Partitions = append(model.Partitions, balance.Partition{Replicas: p.Replicas, Bytes: sizes[name], ProduceRate: produce, FetchRate: fetch})
	}
	o.bound = balancetest.LowerBound(model, r.end)
	if r.end.Bytes > 0 {
		r.NoError(evenAmong(r.brokerIDs(), "bytes", o.layout.sum(func(p kadm.PartitionDetail, _ int32) float64 { return float64(sizes[nameOf(p)]) })))
	}
	return o
}

// modelBrokers describes the brokers and their disks for the lower bound.
func (r *run) modelBrokers() (c balance.Cluster) {
	for id, d := range r.disks {
		used, total := d.Usage()
		b := balance.Broker{ID: id, Dirs: []balance.Dir{{Capacity: total, Used: used}}}
		if !slices.Contains(r.brokerIDs(), id) {
			b.State = balance.Lost
		}
		c.Brokers = append(c.Brokers, b)
	}
	return c
}

// sizes returns the size of each partition according to DescribeLogDirs.
func (r *run) sizes() map[kafka.TopicPartition]int64 {
	sizes := map[kafka.TopicPartition]int64{}
	r.await("the sizes of the partitions", func(ctx context.Context) error {
		dirs, err := r.admin.DescribeAllLogDirs(ctx, nil)
		dirs.Each(func(d kadm.DescribedLogDir) {
			d.Topics.Each(func(p kadm.DescribedLogDirPartition) {
				name := kafka.TopicPartition{Topic: p.Topic, Partition: kafka.PartitionID(p.Partition)}
				sizes[name] = max(sizes[name], p.Size)
			})
		})
		return err
	})
	return sizes
}

func (r *run) verify() {
	for _, w := range r.workloads {
		w.verify()
	}
}
