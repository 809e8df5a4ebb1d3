//go:build linux

package workload

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/history"
	"kvorum/integration/torture/site"
	"kvorum/integration/torture/timeline"
	"kvorum/internal/clock"
)

// objects is the common part of the workloads that create named objects, which must exist for some time and then disappear.
type objects struct {
	cluster *site.Cluster
	rand    *rand.Rand

	// mu is held during each change and each audit.
	mu        sync.Mutex
	lifetimes history.Lifetimes
	// verified is lifetimes as of the last audit of the metadata. Every copy from which a quorum is recovered is later.
	verified history.Lifetimes
}

func newObjects(ts *Topics) *objects {
	return &objects{cluster: ts.Cluster, rand: ts.NewRand(), lifetimes: history.Lifetimes{}}
}

func (o *objects) repeat(ctx context.Context, interval time.Duration, change func(context.Context, *kgo.Client)) {
	Sessions(o.rand, func(ctx context.Context, _ *rand.Rand) {
		client := o.cluster.NewClient()
		defer client.Close()
		for clock.Sleep(ctx, interval) {
			o.mu.Lock()
			limited, cancel := context.WithTimeout(ctx, requestTimeout)
			change(limited, client)
			cancel()
			o.mu.Unlock()
		}
	})(ctx)
}

// compare reports the objects that are wrong in the first listing, and stay wrong. A broker may lag, and faults may have delayed an expiry.
func (o *objects) compare(ctx context.Context, what string, list func(context.Context) (map[string]bool, error)) {
	var wrong map[string]timeline.Check
	var first time.Time
	events := o.cluster.Site.Timeline
	err := site.RetryFor(ctx, ProgressTimeout, func(ctx context.Context) error {
		present, err := list(ctx)
		if err != nil {
			return err
		}
		if first.IsZero() {
			first = time.Now()
			wrong = o.lifetimes.Check(present, first)
		}
		latest := o.lifetimes.Check(present, first)
		if maps.DeleteFunc(wrong, func(name string, _ timeline.Check) bool { return latest[name] == "" }); len(wrong) > 0 {
			return errors.New("the listing is wrong")
		}
		return nil
	})
	if first.IsZero() {
		events.Fail(Stalled, "cannot list %s: %v", what, err)
	}
	for name, check := range wrong {
		if check == history.LostState {
			events.Fail(check, "%s lack %s since %s", what, name, timeline.Clock(first))
		} else {
			events.Fail(check, "%s include %s, which should be gone since %s", what, name, timeline.Clock(o.lifetimes[name].GoneAfter.Local()))
		}
		delete(o.lifetimes, name)
	}
}

// compareMetadata compares the listing of each broker.
func (o *objects) compareMetadata(ctx context.Context, what string, list func(context.Context, kmsg.Requestor) (map[string]bool, error)) {
	if o.cluster.MetadataReverted.Load() {
		maps.DeleteFunc(o.lifetimes, func(name string, l history.Lifetime) bool { return o.verified[name] != l })
	}
	client := o.cluster.NewClient()
	defer client.Close()
	for _, n := range o.cluster.Brokers() {
		o.compare(ctx, fmt.Sprintf("the %s of %v", what, n), func(ctx context.Context) (map[string]bool, error) {
			return list(ctx, client.Broker(int(n.ID)))
		})
	}
	o.verified = maps.Clone(o.lifetimes)
	o.cluster.Site.Timeline.Note("audit", "%d %s", len(o.lifetimes), what)
}
