package mirroring

import (
	"context"
	"fmt"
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
	commandStarted   step = "the command has started"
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
	// The victim is killed a delay after the step.
	victim  victim
	step    step
	delay   time.Duration
	reverse bool
}

func pick[T any](r *round, choices ...T) T { return choices[r.random.IntN(len(choices))] }

func (r *round) drawCutover() cutover {
	c := cutover{
		failover: r.sourceLost || pick(r, true, false), lagging: pick(r, true, false), sourceDown: pick(r, true, false, false),
		victim: pick(r, nothing, theCommand, oneNode, oneNode, oneNode, allNodes), step: pick(r, commandStarted, metadataAppended, markerAppended),
		reverse: r.retained[0] == nil && pick(r, true, false),
	}
	limit := 5 * time.Millisecond // This covers the replication of the markers and the leaders' reports.
	if c.step == commandStarted {
		limit = 300 * time.Millisecond
	}
	c.delay = time.Duration(r.random.Int64N(int64(limit)))
	return c
}

// cutOver makes the destination writable, checks it, and removes the round's mirror and topics.
func (r *round) cutOver(c cutover) {
	r.t.Log("cutover:", c)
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
	node, watched := r.anyBroker(r.destination), r.watchedFiles(c.step)
	before := totalSize(watched)
	ctx, cancel := context.WithCancel(r.t.Context())
	defer cancel()
	exited := make(chan int, 1)
	go func() {
		_, status := r.run(ctx, subcommand, "--yes")
		exited <- status
	}()
	for c.step != commandStarted && len(exited) == 0 && totalSize(watched) == before {
		time.Sleep(100 * time.Microsecond)
	}
	time.Sleep(c.delay)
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

func (c cutover) String() string {
	text := "promote"
	if c.failover {
		text = fmt.Sprintf("failover (lagging: %t, source down: %t)", c.lagging, c.sourceDown)
	}
	return fmt.Sprintf("%s, kill %s %v after %s, reverse: %t", text, c.victim, c.delay, c.step, c.reverse)
}
