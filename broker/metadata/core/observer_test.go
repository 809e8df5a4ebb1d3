package core

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/quorumrecovery"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/historyid"
	"kvorum/metadatalog/image"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// TestObserver runs the datadriven tests in testdata, with controllers that behave like kvorum, like Apache Kafka, or incorrectly.
func TestObserver(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		var c *Observer
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			if d.Cmd == "new" {
				end, epoch := 0, 0
				d.MaybeScanArgs(t, "end", &end)
				d.MaybeScanArgs(t, "epoch", &epoch)
				c = New(Config{
					Self: 7, ClusterID: "c", MaxBytes: 1000, SnapshotBytes: 500, BackoffMs: 20,
					Quorum: Quorum{Bootstrap: []kafka.Endpoint{node("a"), node("b")}, Voters: map[kafka.NodeID]kafka.Endpoint{3: node("static")}},
				}, kafka.Offset(end), kafka.LeaderEpoch(epoch))
				return ""
			}
			if d.Cmd == "peers" {
				var n int
				d.ScanArgs(t, "n", &n)
				c.SetPeers([]kafka.Endpoint{node("peer1"), node("peer2")}[:n])
				return ""
			}
			if d.Cmd == "promise" {
				var epoch int
				d.ScanArgs(t, "epoch", &epoch)
				c.SetPromise(quorumrecovery.Promise{Recovery: kafka.UUID{1}, Epoch: kafka.LeaderEpoch(epoch)})
				return ""
			}
			if d.Cmd == "anchor" { // the last stored batch has one record
				c.Anchor(batch.AppendData(nil, c.end-1, c.lastEpoch, 1, [][]byte{[]byte("record")}))
				return ""
			}
			if d.Cmd == "history" {
				c.SetHistory(historyid.Copy{History: historyOf(t, d)})
				return ""
			}
			if d.Cmd == "divergence" {
				return cmp.Or(c.Divergence(), "none")
			}
			var now int64
			d.ScanArgs(t, "at", &now)
			return formatEffects(c, c.Step(now, fetchEvent(t, d)))
		})
	})
}

// node returns the endpoint of a node in the test scripts.
func node(host string) kafka.Endpoint {
	return kafka.Endpoint{Listener: "CONTROLLER", Host: host, Port: 1}
}

func fetchEvent(t *testing.T, d *datadriven.TestData) Event {
	number := func(key string, other int64) int64 {
		d.MaybeScanArgs(t, key, &other)
		return other
	}
	host := "a"
	d.MaybeScanArgs(t, "from", &host)
	from := node(strings.TrimSuffix(host, ":1"))
	switch d.Cmd {
	case "start":
		return Started{}
	case "tick":
		return Tick{}
	case "stored":
		return Stored{End: kafka.Offset(number("end", 0)), LastEpoch: kafka.LeaderEpoch(number("epoch", 0))}
	case "broken":
		return Fetched{Address: from, Err: fmt.Errorf("connection refused")}
	case "snapshot":
		return snapshotResponse(from, number)
	case "answer":
		return fetchResponse(t, d, from, number)
	}
	t.Fatalf("unknown event %s", d.Cmd)
	return nil
}

func snapshotResponse(from kafka.Endpoint, number func(string, int64) int64) SnapshotFetched {
	resp := kmsg.NewPtrFetchSnapshotResponse()
	part := kmsg.NewFetchSnapshotResponseTopicPartition()
	part.ErrorCode = int16(number("code", 0))
	part.SnapshotID.EndOffset, part.SnapshotID.Epoch = number("id", 0), int32(number("epoch", 1))
	part.Position, part.Size, part.Bytes = number("position", 0), number("size", 0), make([]byte, number("bytes", 0))
	topic := kmsg.NewFetchSnapshotResponseTopic()
	topic.Partitions = append(topic.Partitions, part)
	resp.Topics = append(resp.Topics, topic)
	return SnapshotFetched{Address: from, Resp: resp}
}

// fetchResponse builds a response from the arguments code, leader, epoch, node (the host of the leader's endpoint), high, snapshot, diverging (the
// end offset of the diverging epoch) and batch (base/count/epoch).
func fetchResponse(t *testing.T, d *datadriven.TestData, from kafka.Endpoint, number func(string, int64) int64) Fetched {
	resp := kmsg.NewPtrFetchResponse()
	part := kmsg.NewFetchResponseTopicPartition()
	part.ErrorCode = int16(number("code", 0))
	part.CurrentLeader.LeaderID, part.CurrentLeader.LeaderEpoch = int32(number("leader", -1)), int32(number("epoch", 0))
	part.HighWatermark = number("high", -1)
	part.SnapshotID.EndOffset, part.SnapshotID.Epoch = number("snapshot", -1), int32(number("snapshot", -1)/100)
	if part.SnapshotID.EndOffset < 0 {
		part.SnapshotID.Epoch = -1
	}
	if at := number("diverging", -1); at >= 0 {
		part.DivergingEpoch.EndOffset, part.DivergingEpoch.Epoch = at, 1
	}
	for _, arg := range d.CmdArgs {
		if arg.Key == "node" {
			broker := kmsg.NewFetchResponseBroker()
			broker.NodeID, broker.Host, broker.Port = part.CurrentLeader.LeaderID, arg.Vals[0], 1
			resp.Brokers = append(resp.Brokers, broker)
		}
		if arg.Key == "batch" {
			var n [3]int
			for i, text := range strings.Split(arg.Vals[0], "/") {
				var err error
				if n[i], err = strconv.Atoi(text); err != nil {
					t.Fatal(err)
				}
			}
			var values [][]byte
			for range n[1] {
				values = append(values, []byte("record"))
			}
			part.RecordBatches = batch.AppendData(part.RecordBatches, kafka.Offset(n[0]), kafka.LeaderEpoch(n[2]), 1, values)
		}
	}
	if d.HasArg("cut") {
		part.RecordBatches = part.RecordBatches[:len(part.RecordBatches)-1]
	}
	if d.HasArg("flip") {
		part.RecordBatches[len(part.RecordBatches)-1] ^= 1
	}
	topic := kmsg.NewFetchResponseTopic()
	topic.Partitions = append(topic.Partitions, part)
	if !d.HasArg("empty") {
		resp.Topics = append(resp.Topics, topic)
	}
	if d.HasArg("history") {
		im, err := historyOf(t, d).AddTo(image.Empty())
		if err != nil {
			t.Fatal(err)
		}
		historyid.Announce(resp, im)
	}
	resp.ErrorCode = int16(number("top", int64(errcode.None)))
	return Fetched{Address: from, Resp: resp}
}

// historyOf builds a history from the arguments history and ancestor, which are the first bytes of the IDs.
func historyOf(t *testing.T, d *datadriven.TestData) historyid.History {
	var id, ancestor int
	d.ScanArgs(t, "history", &id)
	h := historyid.History{ID: kafka.UUID{byte(id)}, Since: 5}
	if d.MaybeScanArgs(t, "ancestor", &ancestor) {
		h.Ancestors = []kafka.UUID{{byte(ancestor)}}
	}
	return h
}

func formatEffects(c *Observer, out Effects) string {
	var lines []string
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	if out.Note != "" {
		add("note: %s", out.Note)
	}
	if l := out.Learned; l != nil {
		add("learned: leader %d of epoch %d at %s", l.ID, l.Epoch, l.Address)
	}
	if out.CaughtUp {
		add("caught up")
	}
	if out.Fetch != nil {
		p := out.Fetch.Topics[0].Partitions[0]
		add("fetch from %s: epoch %d, offset %d of epoch %d, high watermark %d", out.Address, p.CurrentLeaderEpoch, p.FetchOffset,
			p.LastFetchedEpoch, p.HighWatermark)
	}
	if out.Snapshot != nil {
		p := out.Snapshot.Topics[0].Partitions[0]
		add("fetch snapshot %d-%d from %s: position %d", p.SnapshotID.EndOffset, p.SnapshotID.Epoch, out.Address, p.Position)
	}
	for v, err := range batch.All(out.Store) {
		if err != nil {
			add("store: %v", err)
			break
		}
		add("store offsets %d to %d", v.BaseOffset(), v.LastOffset())
	}
	if k := out.Chunk; k != nil {
		add("keep %d bytes of snapshot %d at %d, last %t", len(k.Bytes), k.ID.Offset, k.Position, k.Last)
	}
	if out.WakeAtMs != 0 {
		add("wake at %d", out.WakeAtMs)
	}
	add("log %d, tail %d, high watermark %d", c.end, c.tailEnd, c.high)
	return strings.Join(lines, "\n") + "\n"
}
