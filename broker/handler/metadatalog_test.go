package handler

import (
	"bytes"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog"
	"kvorum/metadatalog/image"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
	"kvorum/security"
)

// metadataLog returns a store with ten single-record batches, five in epoch 1 and five in epoch 3.
func metadataLog(t *testing.T) (*metadatalog.Store, []byte) {
	t.Helper()
	store, err := metadatalog.Open("/metadata", metadatalog.Options{FS: vfs.NewMem()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := store.Close(); err != nil {
			t.Error(err)
		}
	})
	var all []byte
	for i := range 10 {
		all = batch.AppendData(all, kafka.Offset(i), kafka.LeaderEpoch(1+i/5*2), 1, [][]byte{[]byte("record")})
	}
	if err := store.Append(metadatalog.Append{Batches: all}); err != nil {
		t.Fatal(err)
	}
	return store, all
}

// TestFetchOfTheMetadataLog checks that a broker serves its copy of the metadata log only to brokers of the same cluster whose log is a prefix of
// that copy.
func TestFetchOfTheMetadataLog(t *testing.T) {
	store, all := metadataLog(t)
	w := newFixture(t, func(c *Config) { c.MetadataLog = store })
	size := len(all) / 10
	for _, c := range []struct {
		name    string
		offset  int64
		epoch   int32
		change  func(*kmsg.FetchRequest)
		top     errcode.Code
		code    errcode.Code
		records []byte
		diverge int64
	}{
		{name: "from the start", records: all, diverge: -1},
		{name: "from the middle", offset: 7, epoch: 3, records: all[7*size:], diverge: -1},
		{name: "at the end of an epoch", offset: 5, epoch: 1, records: all[5*size:], diverge: -1},
		{name: "limited by MaxBytes", offset: 7, epoch: 3, change: func(r *kmsg.FetchRequest) { r.MaxBytes = 1 }, records: all[7*size : 8*size], diverge: -1},
		{name: "at the end", offset: 10, epoch: 3, diverge: -1},
		{name: "fetcher is ahead", offset: 12, epoch: 4, diverge: -1},
		{name: "unknown epoch", offset: 7, epoch: 2, diverge: 5},
		{name: "fetcher has more records in an epoch", offset: 7, epoch: 1, diverge: 5},
		{name: "before the log start", offset: -1, code: errcode.OffsetOutOfRange, diverge: -1},
		{name: "different cluster ID", change: func(r *kmsg.FetchRequest) { *r.ClusterID = "another" }, top: errcode.InconsistentClusterID},
		{name: "no cluster ID", change: func(r *kmsg.FetchRequest) { r.ClusterID = nil }, top: errcode.InconsistentClusterID},
		{name: "wrong partition", change: func(r *kmsg.FetchRequest) { r.Topics[0].Partitions[0].Partition = 1 }, top: errcode.InvalidRequest},
	} {
		id := w.handlers.cfg.ClusterID
		req := fetchOf("a", c.offset)
		req.ClusterID, req.ReplicaState.ID = &id, int32(other)
		req.Topics[0].TopicID, req.Topics[0].Partitions[0].LastFetchedEpoch = kafka.MetadataTopicID, c.epoch
		if c.change != nil {
			c.change(req)
		}
		res := send[*kmsg.FetchResponse](w, 17, req)
		if code(res.ErrorCode) != c.top {
			t.Errorf("%s: got %v, want %v", c.name, code(res.ErrorCode), c.top)
		}
		if c.top != errcode.None {
			continue
		}
		p := res.Topics[0].Partitions[0]
		if code(p.ErrorCode) != c.code || !bytes.Equal(p.RecordBatches, c.records) || p.DivergingEpoch.EndOffset != c.diverge ||
			p.HighWatermark != 10 {
			t.Errorf("%s: %v, %d bytes, diverging at %d, high watermark %d", c.name, code(p.ErrorCode), len(p.RecordBatches),
				p.DivergingEpoch.EndOffset, p.HighWatermark)
		}
	}
}

// denyAll is an authorizer that allows nothing.
type denyAll struct{}

func (denyAll) Allowed(*image.Image, security.Action) bool     { return false }
func (denyAll) AllowedSome(*image.Image, security.Action) bool { return false }

// TestFetchOfTheMetadataLogIsRejected checks that the log is not served without CLUSTER_ACTION, to clients, or if serving it is disabled.
func TestFetchOfTheMetadataLogIsRejected(t *testing.T) {
	store, _ := metadataLog(t)
	req := fetchOf("a", 0)
	req.Topics[0].TopicID = kafka.MetadataTopicID
	denied := newFixture(t, func(c *Config) { c.MetadataLog, c.Authorizer = store, denyAll{} })
	if res := send[*kmsg.FetchResponse](denied, 17, req); code(res.ErrorCode) != errcode.ClusterAuthorizationFailed {
		t.Errorf("denied: %+v", res)
	}
	outside := newFixture(t, func(c *Config) { c.MetadataLog = store })
	for what, res := range map[string]*kmsg.FetchResponse{
		"disabled":        send[*kmsg.FetchResponse](newFixture(t), 17, req),
		"client listener": sendAs[*kmsg.FetchResponse](outside, "OUTSIDE", "client", 17, req),
	} {
		if p := res.Topics[0].Partitions[0]; code(p.ErrorCode) != errcode.UnknownTopicID || len(p.RecordBatches) > 0 {
			t.Errorf("%s: %+v", what, p)
		}
	}
}
