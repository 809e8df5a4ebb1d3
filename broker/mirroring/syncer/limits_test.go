package syncer

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/metadata"
	"kvorum/broker/mirroring/syncer/core"
	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testleak"
	"kvorum/protocol/mirror"
)

func TestMain(m *testing.M) { testleak.Main(m) }

func TestGroupLimitCountsOnlySelectedGroups(t *testing.T) {
	listed := []kmsg.ListGroupsResponseGroup{{Group: "excluded"}}
	for i := range maxGroups {
		listed = append(listed, kmsg.ListGroupsResponseGroup{Group: strconv.Itoa(i)})
	}
	addListed := newClient(nil, maxGroups).addListed
	found, selects := map[string]*group{}, func(name string) bool { return name != "excluded" }
	if _, err := addListed(found, listed, kafka.Endpoint{}, selects); err != nil || len(found) != maxGroups {
		t.Errorf("got %d groups and error %v, want %d groups", len(found), err, maxGroups)
	}
	_, err := addListed(found, append(listed, kmsg.ListGroupsResponseGroup{Group: "extra"}), kafka.Endpoint{}, selects)
	if !errors.Is(err, errTooManyGroups) || len(found) != maxGroups {
		t.Errorf("got %d groups and error %v, want the limit to be reported", len(found), err)
	}
}

func TestOffsetLimitsRejectOnlyTheGroupThatExceedsThem(t *testing.T) {
	fetched := kmsg.OffsetFetchResponseGroup{Topics: []kmsg.OffsetFetchResponseGroupTopic{{
		Topic: "t", Partitions: []kmsg.OffsetFetchResponseGroupTopicPartition{{Offset: 5, Metadata: new("x")}},
	}}}
	for name, fill := range map[string]func(*offsetReader){
		"offsets":  func(r *offsetReader) { r.offsets.Store(maxOffsets - 1) },
		"metadata": func(r *offsetReader) { r.metadataBytes.Store(maxMetadataBytes - 1) },
	} {
		r, first, second := &offsetReader{topics: setOf([]string{"t"})}, &group{}, &group{}
		fill(r)
		for _, g := range []*group{first, second, first} { // A group that is read again counts once.
			r.store(g, fetched)
		}
		if first.err != nil || len(first.offsets) != 1 || !errors.Is(second.err, errTooManyOffsets) || len(second.offsets) > 0 {
			t.Errorf("%s: got groups %+v and %+v", name, first, second)
		}
	}
}

func TestPassSkipsATopicThatWasDeletedAtTheDestination(t *testing.T) {
	s := New(Config{Images: metadata.NewVisible()})
	p, deleted := &pass{worker: &worker{syncer: s, local: newClient(nil, maxLocalGroups)}, cfg: &s.cfg}, partition("deleted", 0)
	if got := p.localPartitions([]*groupCopy{{source: &group{offsets: core.Offsets{deleted: {Offset: 5}}}}}); len(got) > 0 {
		t.Errorf("got the partitions %v, want none", got)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // The pass would otherwise wait for the partition's leader.
	if got := p.localOffsets(ctx, []kafka.TopicPartition{deleted}, highWatermark); len(got) > 0 {
		t.Errorf("got the offsets %v, want none", got)
	}
}

func TestPreflightRateNeedsEnoughData(t *testing.T) {
	start := time.Unix(1000, 0)
	for bytes, want := range map[int64]int64{minRateBytes - 1: 0, 8 << 20: 4 << 20} {
		if got := (&sampler{bytes: bytes, started: start, finished: start.Add(2 * time.Second)}).rate(); got != want {
			t.Errorf("%d bytes in 2 seconds: got a rate of %d, want %d", bytes, got, want)
		}
	}
}

func TestPreflightReportsATieredSourceTopic(t *testing.T) {
	c := &check{tiered: map[string]bool{}}
	for topic, enabled := range map[string]string{"tiered": "true", "local": "false"} {
		c.checkConfigs(topic, core.SourceConfigs{
			"remote.storage.enable": {Value: enabled, Override: true}, "cleanup.policy": {Value: "delete"}, "retention.ms": {Value: "5000"},
		})
	}
	got := c.findings.List()
	if len(got) != 1 || got[0].Kind != mirror.TieredSource || got[0].Topic != "tiered" || !strings.Contains(got[0].Message, "retention.ms=5000") {
		t.Errorf("got findings %+v, want one for the tiered topic with its retention", got)
	}
}

func TestStatusReportsASourceThatHangs(t *testing.T) {
	w := &worker{definition: &definition{}}
	w.setWaiting(time.Now().Add(-2 * maxWait))
	if s := w.status(); s.Error == "" || s.ErrorMs < 2*maxWait.Milliseconds() {
		t.Errorf("got %+v, want a failure that dates from the request", s)
	}
	w.setWaiting(time.Time{})
	if s := w.status(); s.Error != "" {
		t.Errorf("got %+v after the response", s)
	}
}
