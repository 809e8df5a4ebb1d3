//go:build processes

package durability

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/vfs/powerloss"
)

// prepareFault prepares the scenario's fault while the cluster is running. The returned function damages the victim's disk once all nodes are down.
func (r *round) prepareFault() (damage func()) {
	n := r.damaged
	switch r.fault {
	case emptyDisk:
		return func() { r.emptyDisk(n) }
	case staleDisk:
		r.backUp(n)
		return func() { r.restoreDisk(n) }
	case missingTail:
		return func() {
			r.loseUnsynced(n)
			r.truncateLogs(n)
		}
	case missingDirectory:
		name := r.choosePartition(n)
		return func() {
			r.logf("%s loses the directory %s", n, name)
			r.NoError(os.RemoveAll(filepath.Join(n.DataDir(), name)))
		}
	}
	return func() {}
}

// backUp copies a node's log directory, either after a clean shutdown or as a disk snapshot does.
func (r *round) backUp(n *cluster.Node) {
	if r.random.IntN(2) == 0 {
		r.logf("copying the disk of %s after a clean shutdown", n)
		n.Stop(r.t)
		r.NoError(copyDisk(n))
		n.Start(r.t)
		r.AwaitHealthy(r.ctx)
		return
	}
	r.logf("taking a snapshot of the disk of %s", n)
	n.Pause()
	defer n.Resume()
	r.NoError(copyDisk(n))
}

// loseUnsynced discards a random part of the writes that a node has not fsynced. The node then starts as if after a reboot.
func (r *round) loseUnsynced(n *cluster.Node) {
	_, err := powerloss.Lose(r.journals[n], r.random)
	r.NoError(err)
}

// truncateLogs truncates each partition's last segment at a random byte. After a clean shutdown, this models a disk that acknowledged an fsync
// without performing it.
func (r *round) truncateLogs(n *cluster.Node) {
	for _, dir := range slices.Concat(partitionDirs(r.t, n.DataDir(), cluster.Topic), partitionDirs(r.t, n.DataDir(), offsetsTopic)) {
		segments := glob(r.t, dir, "*.log")
		if len(segments) == 0 {
			continue
		}
		last := segments[len(segments)-1]
		info, err := os.Stat(last)
		r.NoError(err)
		r.NoError(os.Truncate(last, r.random.Int64N(max(1, info.Size()))))
	}
}

// choosePartition returns the name of a partition directory with data. A controller has only the
// metadata log. For a broker, most rounds choose a partition that the broker leads.
func (r *round) choosePartition(n *cluster.Node) string {
	if n.Client == "" {
		return metadataLogDir
	}
	topics, err := r.Admin().ListTopicsWithInternal(r.ctx, cluster.Topic, offsetsTopic)
	r.NoError(err)
	var all, led []string
	topics.EachPartition(func(p kadm.PartitionDetail) {
		name := fmt.Sprint(p.Topic, "-", p.Partition)
		if len(readLog(r.t, filepath.Join(n.DataDir(), name))) == 0 && p.Topic == offsetsTopic {
			return
		}
		if all = append(all, name); p.Leader == n.ID {
			led = append(led, name)
		}
	})
	if r.random.IntN(4) > 0 && len(led) > 0 {
		all = led
	}
	slices.Sort(all)
	return all[r.random.IntN(len(all))]
}
