//go:build linux

package workload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/history"
	"kvorum/integration/torture/age"
	"kvorum/integration/torture/plan"
)

// Abandoned creates groups that commit once. Each must retain its offset for offsets.retention.minutes, and then disappear.
type Abandoned struct {
	*objects
	topic *Topic
	last  int
	// settled is a time after which every coordinator has received a confirmation. Until the next one, it can use the time of a fast clock.
	settled time.Time
}

// NewAbandoned returns the workload for a topic.
func NewAbandoned(ts *Topics, t *Topic) *Abandoned {
	return &Abandoned{objects: newObjects(ts), topic: t}
}

// Run implements Workload.
func (w *Abandoned) Run(ctx context.Context) { w.repeat(ctx, time.Second, w.abandon) }

func (w *Abandoned) abandon(ctx context.Context, client *kgo.Client) {
	w.last++
	name, began := fmt.Sprint("abandoned-", w.last), time.Now()
	var err error
	if w.rand.IntN(4) == 0 {
		protocol := plan.Pick(w.rand, Classic, Consumer)
		name += "-" + string(protocol)
		err = w.commitAsMember(ctx, name, protocol)
	} else {
		err = kadm.NewClient(client).CommitAllOffsets(ctx, name, kadm.OffsetsFromRecords(kgo.Record{Topic: w.topic.Name}))
	}
	if err != nil {
		return
	}
	_, fast := w.cluster.ClockErrors(w.settled)
	lifetime := history.Lifetime{ExistsUntil: began.Add(age.Week - time.Second - w.cluster.EarlyExpiry(began))}
	if time.Since(began) < retryTime {
		lifetime.GoneAfter = time.Now().Add(age.Week + age.Day + fast)
	}
	w.lifetimes[name] = lifetime
}

func (w *Abandoned) commitAsMember(ctx context.Context, group string, protocol Protocol) error {
	client := w.cluster.NewClient(append(protocol.options(group, w.topic), kgo.WithContext(ctx), kgo.FetchMaxBytes(1))...)
	defer client.Close()
	records := client.PollRecords(ctx, 1).Records()
	if len(records) == 0 {
		return errors.New("no record to commit")
	}
	return cmp.Or(client.CommitRecords(ctx, records...), client.LeaveGroupContext(ctx))
}

// Audit implements Workload.
func (w *Abandoned) Audit(ctx context.Context) {
	w.mu.Lock()
	defer w.mu.Unlock()
	client, began := w.cluster.NewClient(), time.Now()
	defer client.Close()
	admin := kadm.NewClient(client)
	w.compare(ctx, "the groups", func(ctx context.Context) (map[string]bool, error) {
		listed, err := admin.ListGroups(ctx)
		present, young := map[string]bool{}, []string{}
		for name, lifetime := range w.lifetimes {
			if _, present[name] = listed[name]; lifetime.ExistsUntil.After(began) {
				young = append(young, name)
			}
		}
		for name, r := range admin.FetchManyOffsets(ctx, young...) {
			if present[name] = len(r.Fetched) > 0; !errors.Is(r.Err, kerr.GroupIDNotFound) {
				err = cmp.Or(err, r.Err, r.Fetched.Error())
			}
		}
		return present, err
	})
	w.settled = began.Add(-2 * age.Week)
	w.cluster.Site.Timeline.Note("audit", "%d abandoned groups", len(w.lifetimes))
}
