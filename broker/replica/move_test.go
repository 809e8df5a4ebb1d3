package replica

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/replica/core"
	"kvorum/broker/replica/follower"
	"kvorum/broker/storage/logdirs"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

var second = logdirs.Directory{Path: "/second", ID: kafka.DirectoryID{9}}

// eventually waits for a condition.
func eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(testTimeout); !ok(); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}

// nextAssignment responds to the next AssignReplicasToDirs request and returns the directory in it.
func (w *world) nextAssignment() kafka.DirectoryID {
	w.t.Helper()
	req := (<-w.requests).(*kmsg.AssignReplicasToDirsRequest)
	if len(req.Directories) != 1 || len(req.Directories[0].Topics) != 1 || len(req.Directories[0].Topics[0].Partitions) != 1 {
		w.t.Fatalf("unexpected request %+v", req)
	}
	resp := kmsg.NewPtrAssignReplicasToDirsResponse()
	d := kmsg.NewAssignReplicasToDirsResponseDirectory()
	d.ID = req.Directories[0].ID
	t := kmsg.NewAssignReplicasToDirsResponseDirectoryTopic()
	t.TopicID = req.Directories[0].Topics[0].TopicID
	t.Partitions = []kmsg.AssignReplicasToDirsResponseDirectoryTopicPartition{{
		Partition: req.Directories[0].Topics[0].Partitions[0].Partition,
	}}
	d.Topics = append(d.Topics, t)
	resp.Directories = append(resp.Directories, d)
	w.answers <- resp
	return d.ID
}

// in returns the record that the controllers write for a directory assignment.
func in(name string, p int, dirs ...kafka.DirectoryID) record.Record {
	return &record.PartitionChangeRecord{TopicID: topicID(name), PartitionID: kafka.PartitionID(p), Leader: -2, LeaderRecoveryState: -1,
		Directories: dirs}
}

func (w *world) home(name string) kafka.DirectoryID {
	at, _ := w.dirs.DirectoryOf(tp(name, 0))
	return at
}

func (w *world) caughtUp(name string) bool {
	l, err := w.dirs.Moves.Future(tp(name, 0))
	return err == nil && l.LogEnd() == w.ps.known(tp(name, 0)).Log().LogEnd()
}

func (w *world) move(name, path string) {
	w.t.Helper()
	if err := w.ps.AlterLogDir(tp(name, 0), path); err != nil {
		w.t.Fatal(err)
	}
}

// TestAReplicaMovesWhileItServes produces records throughout a move. The controllers must learn the new directory before the logs are swapped, and no
// record may be lost.
func TestAReplicaMovesWhileItServes(t *testing.T) {
	w := newMultiDirWorld(t, second)
	w.run()
	w.createLocalTopic("orders", 1)
	for range 100 {
		w.mustProduce("orders", 10)
	}
	var stop atomic.Bool
	produced := make(chan int)
	go func() {
		n := 1000
		for !stop.Load() {
			if r := w.produce(ProduceOptions{Acks: -1, Timeout: testTimeout}, "orders", 10); r.Err != nil || r.First != kafka.Offset(n) {
				t.Errorf("produced %+v", r)
				break
			}
			n += 10
		}
		produced <- n
	}()
	w.move("orders", second.Path)
	w.move("orders", second.Path) // repeating the request has no effect
	if got := w.nextAssignment(); got != second.ID || w.home("orders") != directory {
		t.Errorf("reported directory %v while the replica is in %v", got, w.home("orders"))
	}
	w.publish(in("orders", 0, second.ID))
	eventually(t, "the swap", func() bool { return w.home("orders") == second.ID })
	before := w.ps.known(tp("orders", 0)).Log().LogEnd()
	eventually(t, "a record after the swap", func() bool { return w.ps.known(tp("orders", 0)).Log().LogEnd() > before })
	stop.Store(true)
	want, got := <-produced, 0
	for got < want {
		r := w.fetch(consume(0), from("orders", 0, kafka.Offset(got)))[0]
		n := 0
		if r.Err == nil {
			n = count(t, r.Records)
		}
		if n == 0 {
			t.Fatalf("read %d of %d records, then got %+v", got, want, r)
		}
		got += n
	}
	if _, ok := w.dirs.Moves.FutureIn(tp("orders", 0)); ok {
		t.Error("the future log still exists")
	}
}

func TestMoveErrors(t *testing.T) {
	w := newMultiDirWorld(t, second)
	w.publish(topic("elsewhere"), partition("elsewhere", 0, other))
	w.createLocalTopic("orders", 1)
	for _, c := range []struct {
		topic, path string
		want        errcode.Code
	}{
		{"orders", "/nowhere", errcode.LogDirNotFound},
		{"elsewhere", second.Path, errcode.ReplicaNotAvailable},
		{"unknown", second.Path, errcode.UnknownTopicOrPartition},
		{"orders", "/logs", errcode.None},
	} {
		wantCode(t, w.ps.AlterLogDir(tp(c.topic, 0), c.path), c.want)
	}
	if _, moving := w.dirs.Moves.FutureIn(tp("orders", 0)); moving {
		t.Error("a move to the replica's current directory created a future log")
	}
}

// TestPreferredDirectoryForFutureReplica checks that AlterLogDir for a replica that does not exist yet fails as in Apache Kafka, and that the last
// requested directory is remembered.
func TestPreferredDirectoryForFutureReplica(t *testing.T) {
	w := newMultiDirWorld(t, second)
	w.run()
	for range 2 {
		wantCode(t, w.ps.AlterLogDir(tp("orders", 0), "/logs"), errcode.UnknownTopicOrPartition)
		wantCode(t, w.ps.AlterLogDir(tp("orders", 0), second.Path), errcode.UnknownTopicOrPartition)
	}
	w.createLocalTopic("orders", 1) // the controllers assign the first directory
	if got := w.nextAssignment(); got != second.ID {
		t.Errorf("reported directory %s, want the second", got)
	}
	if got := w.home("orders"); got != second.ID {
		t.Errorf("replica is in %s, want the last requested directory %s", got, second.ID)
	}
}

// TestMoveIsCanceled cancels a move by requesting the original directory. The controllers, which already know the target directory, must be sent the
// original one.
func TestMoveIsCanceled(t *testing.T) {
	w := newMultiDirWorld(t, second)
	w.run()
	w.createLocalTopic("orders", 1)
	w.mustProduce("orders", 3)
	w.move("orders", second.Path)
	if got := w.nextAssignment(); got != second.ID {
		t.Fatal(got)
	}
	w.move("orders", "/logs")
	if got := w.nextAssignment(); got != directory {
		t.Fatal(got)
	}
	if _, moving := w.dirs.Moves.FutureIn(tp("orders", 0)); moving || w.home("orders") != directory {
		t.Error("the move was not canceled")
	}
	w.mustProduce("orders", 1)
}

// A replica that stayed assigned to the target could not join the ISR if that directory failed.
func TestMoveThatALossInterruptsReportsTheRealDirectory(t *testing.T) {
	w := newMultiDirWorld(t, second)
	w.run()
	w.createLocalTopic("orders", 1)
	w.mustProduce("orders", 3)
	w.move("orders", second.Path)
	target := w.nextAssignment()
	p := w.ps.known(tp("orders", 0))
	p.end(p.errHeld())
	if got := w.nextAssignment(); target != second.ID || got != directory {
		t.Errorf("the broker reported %s and then %s", target, got)
	}
}

// The end of a move may have reported the old log's directory, which the image does not show yet.
func TestReplacedLogReportsTheDirectoryThatTheImageHas(t *testing.T) {
	w := newMultiDirWorld(t, second)
	w.run()
	w.createLocalTopic("orders", 1)
	w.mustProduce("orders", 3)
	p := w.ps.known(tp("orders", 0))
	_, err := w.dirs.KeepAsStray(p.Log())
	if err := p.replaceLog(assignment{state: w.image.Partition(topicID("orders"), 0)}, err); err != nil {
		t.Fatal(err)
	}
	if got := w.nextAssignment(); got != directory {
		t.Errorf("the broker reported %s", got)
	}
}

// TestMoveResumesAfterRestart checks that nothing is reported to the controllers if the image already has the new directory, and that newer records
// are copied before the swap.
func TestMoveResumesAfterRestart(t *testing.T) {
	w := newMultiDirWorld(t, second)
	w.createLocalTopic("orders", 1)
	w.mustProduce("orders", 3)
	w.move("orders", second.Path) // Run is not running, so nothing is copied
	w.publish(in("orders", 0, second.ID))
	w.mustProduce("orders", 4)
	w.restart(w.image)
	w.run()
	eventually(t, "the swap", func() bool { return w.home("orders") == second.ID })
	if got := w.fetch(consume(0), from("orders", 0, 0))[0]; got.Err != nil || count(t, got.Records) != 7 {
		t.Fatalf("%+v", got)
	}
}

// TestInterruptedSwapIsCompleted simulates a crash between the two renames, which leaves only the future log.
func TestInterruptedSwapIsCompleted(t *testing.T) {
	w := newMultiDirWorld(t, second)
	w.createLocalTopic("orders", 1)
	w.mustProduce("orders", 3)
	if err := w.dirs.Close(epochOf(self)); err != nil {
		t.Fatal(err)
	}
	if err := w.fs.Rename("/logs/orders-0", "/second/orders-0.00000000000000000000000000000001-future"); err != nil {
		t.Fatal(err)
	}
	w.start(nil)
	w.publish(in("orders", 0, second.ID))
	next := w.image
	w.ps.Publish(image.Diff(image.Empty(), next), next)
	if got := w.fetch(consume(0), from("orders", 0, 0))[0]; got.Err != nil || count(t, got.Records) != 3 || w.home("orders") != second.ID {
		t.Fatalf("%+v in %v", got, w.home("orders"))
	}
}

// TestATopicIsDeletedWhileItMoves checks that no log and no move remain.
func TestATopicIsDeletedWhileItMoves(t *testing.T) {
	w := newMultiDirWorld(t, second)
	w.createLocalTopic("orders", 1)
	w.mustProduce("orders", 3)
	w.move("orders", second.Path)
	w.publish(&record.RemoveTopicRecord{TopicID: topicID("orders")})
	if all := w.dirs.All(); len(all) != 0 || len(w.ps.rebuilder.Moves()) != 0 {
		t.Fatal(all, w.ps.rebuilder.Moves())
	}
}

// movingFollower returns a follower with two uncommitted batches of five records, which a move has copied to its future log.
func movingFollower(t *testing.T) (*world, *Partition) {
	t.Helper()
	w := newMultiDirWorld(t, second)
	w.publish(topic("orders"), partition("orders", 0, self, other))
	w.mustProduce("orders", 5)
	w.mustProduce("orders", 5)
	w.publish(elect("orders", 0, other))
	w.move("orders", second.Path)
	w.advance()
	if !w.caughtUp("orders") {
		t.Fatal("nothing was copied")
	}
	return w, w.ps.known(tp("orders", 0))
}

// TestLogIsTruncatedDuringMove checks that a follower's future log is truncated to the same offset as the current log, and that copying continues
// from there.
func TestLogIsTruncatedDuringMove(t *testing.T) {
	w, p := movingFollower(t)
	p.role.Lock()
	err := p.do(core.LogChange{Truncate: true, To: 5}, nil)
	if err == nil {
		b := batch.NewBuilder(batch.Compression{})
		b.Add(1000, []byte("key"), []byte("value"))
		err = follower.Append(p.Log(), b.AppendTo(nil, 5, 1), 0, 1000)
	}
	p.role.Unlock()
	if err != nil || p.Log().LogEnd() != 6 {
		t.Fatal(err, p.Log().LogEnd())
	}
	w.advance()
	if future, err := w.dirs.Moves.Future(tp("orders", 0)); err != nil || future.LogEnd() != 6 || future.Epochs().Latest() != 1 {
		t.Fatal("the future log was not truncated", err)
	}
	if a, _ := w.onlyCopy(); a.Committed || a.StartOffset != 5 || a.EndOffset != 10 {
		t.Fatalf("the future log's tail was set aside as %+v", a)
	}
	w.publish(in("orders", 0, second.ID, kafka.DirectoryID{0: 8, 1: byte(other)}))
	w.advance()
	if w.home("orders") != second.ID || p.Log().LogEnd() != 6 || p.Log().Epochs().Latest() != 1 {
		t.Fatal("the logs were not swapped", w.home("orders"), p.Log().LogEnd())
	}
}

// A future log that is still empty has no leader epochs that would reveal the truncation.
func TestLogStartIsLoweredDuringMove(t *testing.T) {
	w := newMultiDirWorld(t, second)
	w.publish(topic("orders"), partition("orders", 0, self, other))
	w.mustProduce("orders", 5)
	w.publish(elect("orders", 0, other))
	p := w.ps.known(tp("orders", 0))
	p.Log().SetHighWatermark(5)
	if _, err := p.Log().Deletions().DeleteRecordsTo(5); err != nil {
		t.Fatal(err)
	}
	w.move("orders", second.Path)
	p.role.Lock()
	err := p.do(core.LogChange{Truncate: true, To: 0}, nil)
	for offset := kafka.Offset(0); offset < 8 && err == nil; offset++ {
		b := batch.NewBuilder(batch.Compression{})
		b.Add(1000, []byte("key"), []byte("value"))
		err = follower.Append(p.Log(), b.AppendTo(nil, offset, 1), 0, 1000)
	}
	p.role.Unlock()
	if err != nil {
		t.Fatal(err)
	}
	w.advance()
	w.publish(in("orders", 0, second.ID, kafka.DirectoryID{0: 8, 1: byte(other)}))
	w.advance()
	if l := p.Log(); w.home("orders") != second.ID || l.LogStart() != 0 || l.LogEnd() != 8 {
		t.Fatalf("the log in %v has the offsets from %d to %d", w.home("orders"), l.LogStart(), l.LogEnd())
	}
}

// TestCompactedRecordsFollowATruncationDuringMove checks that the future log drops diverged records although the current log's next epoch starts after them.
func TestCompactedRecordsFollowATruncationDuringMove(t *testing.T) {
	w, p := movingFollower(t)
	b := batch.NewBuilder(batch.Compression{})
	b.Add(1000, []byte("key"), []byte("value"))
	p.role.Lock()
	err := errors.Join(p.do(core.LogChange{Truncate: true, To: 5}, nil), follower.Append(p.Log(), b.AppendTo(nil, 12, 1), 13, 1000))
	p.role.Unlock()
	w.advance()
	future, missing := w.dirs.Moves.Future(tp("orders", 0))
	if err != nil || missing != nil {
		t.Fatal(err, missing)
	}
	if future.LogEnd() != 13 || future.Size() != p.Log().Size() {
		t.Errorf("the future log has %d bytes up to offset %d, want %d bytes up to offset 13", future.Size(), future.LogEnd(), p.Log().Size())
	}
}

// advance performs one step of every move.
func (w *world) advance() {
	for _, m := range w.ps.rebuilder.Moves() {
		m.Advance(w.t.Context())
	}
}
