//go:build processes

package logdirs

import (
	"context"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
)

// TestMovesInTurns kills a broker during a replica move between its log directories. A broker of the other implementation then starts on the same
// directories and must complete the move. That broker starts a move back and is killed in turn.
func TestMovesInTurns(t *testing.T) {
	kit39, kit43 := peer.Require(t, peer.V39), peer.Require(t, peer.V43)
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute)
	defer cancel()
	// A killed broker's ID can be reused after its session times out.
	session := map[string]string{"broker.session.timeout.ms": "6000", "broker.heartbeat.interval.ms": "500"}
	q := cluster.StartKvorum(ctx, t, cluster.Options{Size: 1, ReleaseVersion: "3.9-IV0", Properties: session})
	dirs := []string{filepath.Join(t.TempDir(), "a"), filepath.Join(t.TempDir(), "b")}
	current := q.FormatBrokers(ctx, t, kit43.StartDriver(t), map[string]string{
		// A small fetch size lets the throttle stall a move early.
		"broker.heartbeat.interval.ms": "500", "log.dirs": strings.Join(dirs, ","), "replica.fetch.max.bytes": "65536",
	}, kit43)[0]
	old := *current
	old.Kit = kit39
	ours := q.SameBroker(t, current, nil)
	w := &moved{written: written{T: t, ctx: ctx, address: current.Listener}, broker: int32(current.ID), dirs: dirs}
	for i, next := range []turn{
		{"Apache Kafka 4.3.1", current, true},
		{"kvorum", ours, true},
		{"Apache Kafka 3.9.2", &old, true},
		{"kvorum", ours, false},
	} {
		cluster.StartReady(ctx, t, next.broker)
		if i == 0 {
			w.throttle("1")
			for n := range 8 { // more data than one fetch moves
				w.write(100 + n)
			}
			w.locate(next.name)
		} else {
			w.finishMove(next.name, next.broker != ours)
		}
		w.write(i)
		w.check(next.name)
		if !next.kill {
			next.broker.Stop(t)
			continue
		}
		w.begin(next.name, w.other())
		next.broker.Kill()
		if next.broker == ours {
			replay(ctx, t, dirs...)
		}
	}
}

// moved tracks the records written in all turns and the directory that holds them.
type moved struct {
	written
	broker int32
	dirs   []string
	at     string // log directory of the current replica
}

func (w *moved) other() string {
	if w.at == w.dirs[0] {
		return w.dirs[1]
	}
	return w.dirs[0]
}

// locate finds the log directory that the broker chose for the replica.
func (w *moved) locate(name string) {
	w.Helper()
	w.await(name, "the replica has a log directory", func(at, future string, _ int64) bool { w.at = at; return at != "" && future == "" })
}

// finishMove checks that the move started by the previous broker is still in progress, then lifts the throttle and waits for the move to complete.
// Apache Kafka starts its replicas before it applies the dynamic throttle, so it may already have completed the move.
func (w *moved) finishMove(name string, apache bool) {
	w.Helper()
	at, target := w.at, w.other()
	w.await(name, "the move resumes", func(here, future string, lag int64) bool {
		return here == at && future == target && lag > 0 || apache && here == target && future == ""
	})
	w.check(name)
	w.throttle("9223372036854775807")
	w.await(name, "the move completes", func(here, future string, _ int64) bool { return here == target && future == "" })
	w.at = target
	w.check(name)
	w.throttle("1")
}

// begin requests a move and waits until it is in progress.
func (w *moved) begin(name, to string) {
	w.Helper()
	c := newClient(w.T, w.address)
	defer c.Close()
	resp, err := kadm.NewClient(c).AlterAllReplicaLogDirs(w.ctx, kadm.AlterReplicaLogDirsReq{to: kadm.TopicsSet{turnsTopic: {0: {}}}})
	if err != nil {
		w.Fatalf("%s: move to %s: %v", name, to, err)
	}
	resp.Each(func(r kadm.AlterReplicaLogDirsResponse) {
		if r.Err != nil {
			w.Fatalf("%s: move to %s: %v", name, to, r.Err)
		}
	})
	w.await(name, "the move is in progress", func(at, future string, lag int64) bool {
		return at == w.at && future == to && lag < int64(len(w.values))
	})
}

// await waits until done accepts the directories of the current and future replicas and the future replica's lag.
func (w *moved) await(name, what string, done func(at, future string, lag int64) bool) {
	w.Helper()
	c := newClient(w.T, w.address)
	defer c.Close()
	adm := kadm.NewClient(c)
	for deadline := time.Now().Add(timeout); ; time.Sleep(20 * time.Millisecond) {
		var at, future string
		var lag int64
		all, err := adm.DescribeAllLogDirs(w.ctx, kadm.TopicsSet{turnsTopic: {0: {}}})
		all[w.broker].EachPartition(func(p kadm.DescribedLogDirPartition) {
			if p.IsFuture {
				future, lag = p.Dir, p.OffsetLag
			} else {
				at = p.Dir
			}
		})
		if err == nil && done(at, future, lag) {
			return
		}
		if time.Now().After(deadline) {
			w.Fatalf("%s: timed out waiting until %s: current directory %q, future directory %q, lag %d, error %v", name, what, at, future, lag, err)
		}
	}
}

// throttle limits the rate of moves between log directories, in bytes per second.
func (w *moved) throttle(rate string) {
	w.Helper()
	c := newClient(w.T, w.address)
	defer c.Close()
	resp, err := kadm.NewClient(c).AlterBrokerConfigs(w.ctx,
		[]kadm.AlterConfig{{Name: "replica.alter.log.dirs.io.max.bytes.per.second", Value: &rate}}, w.broker)
	if err == nil {
		err = resp[0].Err
	}
	if err != nil {
		w.Fatal(err)
	}
}
