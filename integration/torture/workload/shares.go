//go:build linux

package workload

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/history"
	"kvorum/integration/torture/plan"
	"kvorum/integration/torture/site"
	"kvorum/integration/torture/timeline"
)

// Redelivered is the check that a share group does not deliver a finished record again, and counts the deliveries.
const Redelivered timeline.Check = "share-delivery"

const (
	shareGroup = "share-group"
	// deliveryLimit is the highest that a broker allows. Members release a record only once, so faults would have to swallow all other deliveries.
	deliveryLimit = 10
)

// Shares is a share group whose members come and go, and accept, release and reject records.
type Shares struct {
	topics  *Topics
	topic   *Topic
	history *history.Shares
	audited map[int32]history.Offset

	lastMember atomic.Int64
}

// NewShares configures a share group that consumes a topic.
func NewShares(ctx context.Context, ts *Topics, t *Topic) *Shares {
	client := t.Cluster.NewClient()
	defer client.Close()
	request := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: shareGroup, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "share.auto.offset.reset", Value: new("earliest")}, {Name: "share.isolation.level", Value: new("read_committed")},
			{Name: "share.delivery.count.limit", Value: new(fmt.Sprint(deliveryLimit))},
		},
	}}}
	t.Cluster.Site.Must(site.RetryFor(ctx, ProgressTimeout, func(ctx context.Context) error {
		response, err := request.RequestWith(ctx, client)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(response.Resources[0].ErrorCode)
	}))
	return &Shares{topics: ts, topic: t, history: history.NewShares(deliveryLimit), audited: map[int32]history.Offset{}}
}

// Run implements Workload.
func (w *Shares) Run(ctx context.Context) {
	defer site.Background(ctx, Sessions(w.topics.NewRand(), w.member), Sessions(w.topics.NewRand(), w.member))()
	<-ctx.Done()
}

var ackStatus = map[history.AckType]kgo.AckStatus{history.Accept: kgo.AckAccept, history.Release: kgo.AckRelease, history.Reject: kgo.AckReject}

func (w *Shares) member(ctx context.Context, random *rand.Rand) {
	var results ackResults
	client := w.topic.Cluster.NewClient(kgo.ShareGroup(shareGroup), kgo.ConsumeTopics(w.topic.Name), kgo.FetchMaxWait(pollInterval),
		kgo.ShareAckCallback(results.add))
	defer client.Close()
	name, partitions := fmt.Sprintf("member %d (started at %s)", w.lastMember.Add(1), timeline.Clock(time.Now())), w.topic.Model.Partitions()
	for fetches := range Polls(ctx, client) {
		records := fetches.Records()
		var deliveries []history.Delivery
		results.take()
		for _, r := range records {
			partitions[r.Partition].Consumed(shareGroup, RecordOf(r))
			// A record can wait in the client while a new leader delivers it to another member with the same count, so its arrival time is what matters.
			arrived := r.AcquisitionDeadline().Add(-site.SessionTimeout)
			d := history.Delivery{Member: name, At: history.Position{Partition: r.Partition, Offset: r.Offset}, Count: int(r.DeliveryCount()), Polled: arrived}
			if d.Ack = plan.Pick(random, history.Accept, history.Accept, history.Accept, history.Reject); d.Count == 1 && random.IntN(8) == 0 {
				d.Ack = history.Release
			}
			w.history.Delivered(d) // An audit can see the effect before the member does.
			deliveries = append(deliveries, d)
			r.Ack(ackStatus[d.Ack])
		}
		if flushAcks(ctx, client) != nil {
			return
		}
		confirmed := results.take()
		for _, d := range deliveries {
			// A leader ignores the acknowledgment of a record that it has deleted, and the next leader may still have that record.
			if d.Confirmed = time.Now(); confirmed[d.At.Partition] && !partitions[d.At.Partition].MayBeDeleted(history.Offset(d.At.Offset), d.Confirmed) {
				w.history.Delivered(d)
			}
		}
	}
}

// flushAcks gives up when the locks have expired. franz-go before 1.22.4 can otherwise wait forever after a retriable error.
func flushAcks(ctx context.Context, client *kgo.Client) error {
	ctx, cancel := context.WithTimeout(ctx, 2*site.SessionTimeout)
	defer cancel()
	return client.FlushAcks(ctx)
}

// ackResults records for each partition whether the broker has confirmed all acknowledgments.
type ackResults struct {
	mu        sync.Mutex
	confirmed map[int32]bool
}

func (a *ackResults) add(_ *kgo.Client, results kgo.ShareAckResults) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.confirmed == nil {
		a.confirmed = map[int32]bool{}
	}
	for _, r := range results {
		before, known := a.confirmed[r.Partition]
		a.confirmed[r.Partition] = r.Err == nil && (before || !known)
	}
}

func (a *ackResults) take() (confirmed map[int32]bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	confirmed, a.confirmed = a.confirmed, nil
	return confirmed
}

// Audit implements Workload. The group must finish the records that were sent before, and a member must have accepted or rejected each one.
func (w *Shares) Audit(ctx context.Context) {
	c, began := w.topic.Cluster, time.Now()
	client := c.NewClient()
	defer client.Close()
	for _, p := range w.topic.Model.Partitions() {
		end := max(1, p.EndAt(began))
		err := site.RetryFor(ctx, ProgressTimeout, func(ctx context.Context) error {
			groups, err := kadm.NewClient(client).DescribeShareGroupOffsets(ctx, shareGroup)
			if state := groups[shareGroup].Offsets[w.topic.Name][p.Index]; history.Offset(state.StartOffset) < end {
				return cmp.Or(err, groups.Error(), state.Err, fmt.Errorf("its start offset is %d", state.StartOffset))
			}
			return nil
		})
		if err != nil {
			c.Site.Timeline.Fail(Stalled, "%s is healthy, but %s does not reach offset %d of %v: %v", c.Name, shareGroup, end, p, err)
			break
		}
		for at := w.audited[p.Index]; at < end; at++ {
			if !w.history.Finished(history.Position{Partition: p.Index, Offset: int64(at)}) {
				CheckSkipped(c, p, shareGroup, at, at+1)
			}
		}
		w.audited[p.Index] = end
	}
	for _, violation := range w.history.CheckRedeliveries() {
		c.Site.Timeline.Fail(Redelivered, "%s: %s", w.topic.Name, violation)
	}
	c.Site.Timeline.Note("audit", "%s has reached the offsets %v", shareGroup, w.audited)
}
