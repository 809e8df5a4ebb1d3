package quorum

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/metadata"
	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testseeds"
	"kvorum/metadatalog/image"
	"kvorum/quorum/core"
)

// TestMetadataAtEveryOffset applies random changes and records each published image. It then checks that the controller's files reproduce each image
// at its offset, as far back as they are retained. Most offsets lie between two checkpoints.
func TestMetadataAtEveryOffset(t *testing.T) {
	seed, _ := testseeds.Range(t, 1)
	t.Logf("seed %d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	w := newTestController(t, func(cfg *ControllerConfig) {
		cfg.Snapshots = SnapshotConfig{Bytes: 4000, RetentionBytes: 60_000, Retention: time.Hour}
	})
	w.joinBroker()
	published := map[kafka.Offset]*image.Image{}
	for range 300 {
		w.send(randomChange(random))
		w.wait(func(s *core.State) bool {
			published[s.Image.At().Offset] = s.Image
			return true
		})
	}
	w.stop()
	if err := w.store.Close(); err != nil {
		t.Fatal(err)
	}
	m, err := metadata.Open(w.cfg.SnapshotDir)
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	compared, topics := 0, 0
	for at, im := range published {
		state, err := m.StateAt(at)
		if err != nil {
			continue // the offset is no longer retained
		}
		compared++
		topics = max(topics, im.TopicCount())
		want := *state
		want.Image = im
		if err := metadata.Diff(state, &want, "/", func(d metadata.Difference) error { return fmt.Errorf("%+v", d) }); err != nil {
			t.Errorf("offset %d: %v", at, err)
		}
	}
	if t.Logf("compared %d of %d images, with up to %d topics", compared, len(published), topics); compared < 50 || topics < 3 {
		t.Error("too few images or topics were compared")
	}
}

// joinBroker registers and unfences broker 1.
func (w *testController) joinBroker() {
	w.t.Helper()
	join := kmsg.NewPtrBrokerRegistrationRequest()
	join.Version, join.BrokerID, join.ClusterID, join.IncarnationID = 4, 1, w.cfg.ClusterID, [16]byte{1}
	join.LogDirs = [][16]byte{{0: 5}}
	l := kmsg.NewBrokerRegistrationRequestListener()
	l.Name, l.Host, l.Port = "PLAINTEXT", "host", 9092
	join.Listeners = append(join.Listeners, l)
	for _, s := range image.SupportedFeatures() {
		f := kmsg.NewBrokerRegistrationRequestFeature()
		f.Name, f.MinSupportedVersion, f.MaxSupportedVersion = s.Name, s.MinSupportedVersion, s.MaxSupportedVersion
		join.Features = append(join.Features, f)
	}
	joined := w.send(join).(*kmsg.BrokerRegistrationResponse)
	beat := kmsg.NewPtrBrokerHeartbeatRequest()
	beat.BrokerID, beat.BrokerEpoch, beat.CurrentMetadataOffset = 1, joined.BrokerEpoch, int64(w.store.EndOffset())
	if resp := w.send(beat).(*kmsg.BrokerHeartbeatResponse); joined.ErrorCode != 0 || resp.ErrorCode != 0 || resp.IsFenced {
		w.t.Fatalf("%+v, %+v", joined, resp)
	}
}

// randomChange returns a random client request, which the controller may reject.
func randomChange(random *rand.Rand) kmsg.Request {
	topic := fmt.Sprint("topic-", random.IntN(10))
	switch random.IntN(5) {
	case 0:
		req := kmsg.NewPtrDeleteTopicsRequest()
		req.Version, req.TopicNames, req.TimeoutMillis = 5, []string{topic}, 30_000
		return req
	case 1:
		return setThrottled(fmt.Sprint(random.IntN(100)))
	case 2:
		req := kmsg.NewPtrAlterClientQuotasRequest()
		entry, user := kmsg.NewAlterClientQuotasRequestEntry(), fmt.Sprint("user-", random.IntN(5))
		entity, op := kmsg.NewAlterClientQuotasRequestEntryEntity(), kmsg.NewAlterClientQuotasRequestEntryOp()
		entity.Type, entity.Name = "user", &user
		op.Key, op.Value, op.Remove = "producer_byte_rate", float64(random.IntN(100)+1), random.IntN(3) == 0
		entry.Entity, entry.Ops = append(entry.Entity, entity), append(entry.Ops, op)
		req.Version, req.Entries = 1, append(req.Entries, entry)
		return req
	default:
		req := kmsg.NewPtrCreateTopicsRequest()
		t := kmsg.NewCreateTopicsRequestTopic()
		t.Topic, t.NumPartitions, t.ReplicationFactor = topic, int32(random.IntN(5)+1), 1
		req.Version, req.Topics, req.TimeoutMillis = 7, append(req.Topics, t), 30_000
		return req
	}
}
