//go:build processes

package mirroring

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin/mirrors"
	"kvorum/integration/kit/cluster"
)

// step is the event in a promotion or failover at which a process is killed.
type step string

const (
	metadataAppended step = "the Raft log has grown"
	markerAppended   step = "a partition has grown"
)

// victim is what is killed.
type victim string

const (
	nothing    victim = "nothing"
	theCommand victim = "the command"
	oneNode    victim = "one node"
	allNodes   victim = "all nodes"
)

// cutover describes how a round ends.
type cutover struct {
	failover bool
	// lagging makes the source accept writes that a failover loses, and sourceDown kills the source before a failover.
	lagging, sourceDown bool
	// The victim is killed at the step.
	victim  victim
	step    step
	reverse bool
}

// cutOver makes the destination writable, checks it, and removes the round's mirror and topics.
func (r *round) cutOver(c cutover) {
	r.t.Logf("cutover: %+v", c)
	var open *kgo.Client
	if c.failover {
		open = r.failOver(c)
	} else {
		r.promote(c)
	}
	r.group.awaitOffsets(r.destination)
	r.collisions.check()
	if c.reverse {
		r.reverse(open)
	} else if open != nil {
		r.source.end(open, kgo.TryAbort)
	}
	r.expect(0, "delete", "--yes")
	r.source.deleteTopic(r.topic)
	r.destination.deleteTopic(r.topic)
}

func (r *round) promote(c cutover) {
	r.group.commitAt(r.source, 7)
	r.interrupt(c, "promote")
	r.destination.awaitLogs(r.topic, r.expected(r.source.logs(r.topic)), checkPromoted)
}

// failOver fails over with a mirrored transaction still open, and returns its producer. It returns nil if the source topic is lost.
func (r *round) failOver(c cutover) (open *kgo.Client) {
	source, readable := r.retained, r.retained
	if !r.sourceLost {
		open = r.source.begin(r.topic)
		readable = r.expected(r.source.logs(r.topic))
		r.destination.awaitLogs(r.topic, readable, checkIdentical)
		r.group.awaitOffsets(r.destination)
		if c.lagging {
			r.pause()
			r.source.write(r.topic, 5)
		}
		source = r.expected(r.source.logs(r.topic))
	}
	if c.sourceDown {
		cluster.Kill(r.source.brokers...)
	}
	r.interrupt(c, "failover")
	stops := r.awaitStatus(r.topic, "the recovery points", func(partitions []mirrors.Partition) bool {
		return !slices.ContainsFunc(partitions, func(p mirrors.Partition) bool { return p.Stop == nil })
	})
	for p, sealed := range r.destination.logs(r.topic) {
		mirrored, err := checkSealed(source[p], sealed)
		if err == nil {
			err = checkIdentical(readable[p], mirrored)
		}
		if err != nil {
			r.t.Fatalf("partition %d after the failover: %v", p, err)
		}
		if stop, aborted := stops[p].Stop, len(mirrored.openTransactions()); int64(stop.EndOffset) != mirrored.endOffset() || stop.AbortedCount != aborted {
			r.t.Errorf("the recovery point of partition %d is %+v, want offset %d and %d aborted transactions", p, *stop, mirrored.endOffset(), aborted)
		}
	}
	r.source.recover()
	return open
}

// interrupt runs promote or failover, kills the victim, and then repeats the command until it succeeds.
func (r *round) interrupt(c cutover, subcommand string) {
	if c.victim == nothing {
		r.expect(0, subcommand, "--yes")
		return
	}
	node, watched := r.destination.leader(r.topic, 0), r.watchedFiles(c.step)
	before := totalSize(watched)
	ctx, cancel := context.WithCancel(r.t.Context())
	defer cancel()
	exited := make(chan int, 1)
	go func() {
		_, status := r.run(ctx, subcommand, "--yes")
		exited <- status
	}()
	for len(exited) == 0 && totalSize(watched) == before {
		time.Sleep(100 * time.Microsecond)
	}
	r.t.Logf("killing %s; the command is still running: %t", c.victim, len(exited) == 0)
	switch c.victim {
	case theCommand:
		cancel()
	case oneNode:
		node.Kill()
	case allNodes:
		cluster.Kill(r.destination.brokers...)
	}
	r.destination.recover()
	if <-exited != 0 {
		r.repeat(subcommand, "--yes")
	}
}

// watchedFiles returns the destination's files that grow at a step. Requests would notice the step too late, because sealing takes only milliseconds.
func (r *round) watchedFiles(at step) (paths []string) {
	directory := r.topic + "-*"
	if at == metadataAppended {
		directory = "__cluster_metadata-0/raft/*/*/logdb-0"
	}
	for _, b := range r.destination.brokers {
		matches, err := filepath.Glob(filepath.Join(b.DataDir(), directory, "*.log"))
		if len(matches) == 0 {
			r.t.Fatalf("%s has no segments in %s: %v", b, directory, err)
		}
		paths = append(paths, matches...)
	}
	return paths
}

func totalSize(paths []string) (size int64) {
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil {
			size += info.Size()
		}
	}
	return size
}

// reverse makes the old source a mirror of the destination, and then promotes the old source again. open is nil, or a producer whose transaction is
// still open at the old source.
func (r *round) reverse(open *kgo.Client) {
	back := &link{name: r.name + "-back", source: r.destination, destination: r.source}
	back.logStatusOnFailure()
	r.expect(0, "reverse", "--source-config", r.source.adminFile, "--reverse-config", r.destination.adminFile, "--reverse-name", back.name,
		"--reverse-source", strings.Join(r.destination.endpoints, ","), "--yes")
	r.source.awaitLogs(r.topic, r.destination.settledLogs(r.topic), checkIdentical)
	if open != nil { // The coordinator's markers must not reach the mirror topic, whatever it responds to the producer.
		r.t.Log("the commit of the old transaction returns:", open.EndTransaction(r.source.context(), kgo.TryCommit))
	}
	// A new producer could get an ID with which collisions.check has written. Its batch would be dropped as a duplicate, so settledLogs would not wait for
	// that partition's marker.
	r.destination.end(r.destination.beginWith(r.collisions.transactional, r.topic), kgo.TryCommit)
	logs := r.destination.settledLogs(r.topic)
	back.repeat("promote", "--yes")
	r.source.awaitLogs(r.topic, logs, checkPromoted)
	r.source.readCommitted(r.topic)
	back.expect(0, "delete", "--yes")
}
