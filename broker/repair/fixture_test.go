package repair

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"time"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/storage"
	"kvorum/broker/storage/logdirs"
	"kvorum/broker/storage/setaside"
	"kvorum/config"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

const testNow = 1_700_000_000_000

var orders = kafka.TopicPartition{Topic: "orders"}

// tester is what testing.T and rapid.T have in common.
type tester interface {
	Helper()
	Fatalf(string, ...any)
	Cleanup(func())
	Context() context.Context
}

func must(t tester, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("%v", err)
	}
}

// replica is a broker with one log. It implements Replicas, and reads from its peers without a network.
type replica struct {
	*Repairer
	t        tester
	options  logdirs.Options
	log      *storage.Log
	peers    *partition
	down     bool
	follows  bool
	untagged bool // responds like Apache Kafka or an earlier release
	setAside int64
}

type partition []*replica

// newPartition returns replicas whose segments end at different offsets.
func newPartition(t tester, replicas int, compact bool) partition {
	var p partition
	for i := range replicas {
		c := storage.NewLogConfig(config.Layers{}, nil)
		c.SegmentBytes, c.IndexIntervalBytes, c.Compact = int64(2000+700*i), 300, compact
		r := &replica{t: t, peers: &p, options: logdirs.Options{
			FS: pebblevfs.NewCrashableMem(), OpenFiles: 64, RecoveryThreads: 1, ProducerExpirationMs: 1 << 60, Times: logdirs.DefaultTimes, Clock: clock.System,
			Config: func(string) storage.LogConfig { return c }, Random: rand.NewChaCha8([32]byte{}), Lost: func(kafka.TopicPartition, storage.Loss) {},
			Directories: []logdirs.Directory{{Path: "/logs", ID: kafka.UUID{0xd0, byte(i + 1)}}},
		}}
		must(t, errors.Join(r.options.FS.MkdirAll("/logs", 0o755), vfs.SyncDir(r.options.FS, "/")))
		r.start()
		t.Cleanup(r.stop)
		p = append(p, r)
	}
	return p
}

func (r *replica) start() {
	dirs, err := logdirs.Open(r.options)
	must(r.t, err)
	if r.log, err = dirs.Get(orders); errors.Is(err, logdirs.ErrNoLog) {
		r.log, err = dirs.Create(orders, kafka.UUID{1}, r.options.Config(""), kafka.DirectoryUnassigned)
	}
	must(r.t, err)
	r.log.SetHighWatermark(r.log.LogEnd())
	r.Repairer = New(Config{Dirs: dirs, Replicas: r, Clock: clock.System, Log: slog.New(slog.DiscardHandler)})
}

func (r *replica) stop() { must(r.t, r.cfg.Dirs.Close(1)) }

func (r *replica) Logs() []*storage.Log { return []*storage.Log{r.log} }

func (r *replica) LeaderLog(kafka.TopicPartition) (*storage.Log, error) {
	if r.follows {
		return nil, errcode.NotLeaderOrFollower.Err()
	}
	return r.log, nil
}

func (r *replica) SetAside(t storage.Tail) error {
	a, err := setaside.NewStore(r.options.FS).Add(t, true, testNow)
	r.setAside += a.Bytes
	return err
}

func (r *replica) Sources(*storage.Log) (all []Source, _ func(), _ error) {
	for i, peer := range *r.peers {
		if peer != r {
			all = append(all, Source{Name: fmt.Sprint("broker ", i), InSync: true, Read: peer.serve})
		}
	}
	return all, func() {}, nil
}

func (r *replica) serve(_ context.Context, from kafka.Offset, maxBytes int) (Reply, error) {
	if r.down {
		return Reply{}, errors.New("connection refused")
	}
	reply, err := r.Serve(r.log, from, maxBytes)
	if err != nil {
		return reply, err
	}
	var response kmsg.FetchResponseTopicPartition
	if response.RecordBatches = reply.Records; !r.untagged {
		reply.Encode(&response)
	}
	return ReplyIn(&response, from)
}

// append commits a batch on all replicas. The leader epoch rises every 25 offsets.
func (p partition) append(v batch.View) {
	end := p[0].log.LogEnd()
	batch.Restamp(v, end, kafka.LeaderEpoch(2+end/25))
	for _, r := range p {
		_, err := r.log.AppendFollower(slices.Clone(v), testNow)
		must(r.t, err)
		r.log.SetHighWatermark(v.EndOffset())
	}
}

// fill appends batches of two records.
func (p partition) fill(batches int) {
	for i := range batches {
		b := batch.NewBuilder(batch.Compression{})
		b.Add(testNow, nil, bytes.Repeat([]byte{byte(i)}, 20+i%7*9))
		b.Add(testNow, nil, []byte("second"))
		p.append(b.AppendTo(nil, 0, 0))
	}
}

// heal scrubs and repairs all replicas until nothing changes.
func (p partition) heal() {
	for before, after := "", "?"; before != after; {
		before, after = after, ""
		for _, r := range p {
			r.scrub()
			r.retry()
			after += fmt.Sprint(r.log.Corruptions().All())
		}
	}
}

func (r *replica) scrub() {
	for at := r.log.LogStart(); at < r.log.LogEnd(); at++ {
		must(r.t, r.log.Corruptions().Inspect(at, 0))
	}
}

// retry repairs without waiting for a backoff.
func (r *replica) retry() {
	for _, p := range r.segments {
		p.retryAt = time.Time{}
	}
	r.RepairAll(r.t.Context())
}

// consume returns what a consumer receives from an offset up to the end or the first error.
func (r *replica) consume(at kafka.Offset) (all []byte, _ error) {
	for at < r.log.LogEnd() {
		s, err := r.log.Read(at, 700, r.log.LogEnd(), true)
		if err != nil || s.Len() == 0 {
			return all, err
		}
		var sent bytes.Buffer
		_, err = s.WriteTo(&sent)
		s.Release()
		if all = append(all, sent.Bytes()...); err != nil {
			return all, err
		}
		for v, err := range batch.All(sent.Bytes()) {
			must(r.t, err)
			at = v.EndOffset()
		}
	}
	return all, nil
}

func (r *replica) content() []byte {
	r.t.Helper()
	all, err := r.consume(r.log.LogStart())
	must(r.t, err)
	return all
}

// expect checks that all replicas are intact and have the given batches.
func (p partition) expect(want []byte) {
	for i, r := range p {
		r.t.Helper()
		if open := r.Status().Open; len(open) > 0 || !bytes.Equal(r.content(), want) {
			r.t.Fatalf("replica %d does not have the expected batches; open corruption: %+v", i, open)
		}
	}
}

func (r *replica) locate(at kafka.Offset) storage.Location {
	where, err := r.log.Locate(at)
	must(r.t, err)
	return where
}

// edit changes the bytes of a batch in its file.
func (r *replica) edit(where storage.Location, change func([]byte)) {
	f, err := vfs.OpenReadWrite(r.options.FS, where.File)
	must(r.t, err)
	data := make([]byte, where.Size)
	_, err = f.ReadAt(data, where.Position)
	must(r.t, err)
	change(data)
	_, err = f.WriteAt(data, where.Position)
	must(r.t, errors.Join(err, f.Sync(), f.Close()))
}

func (r *replica) corrupt(at kafka.Offset) {
	r.edit(r.locate(at), func(b []byte) { b[len(b)-2] ^= 1 })
}
