package mirroring

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/broker/mirroring/core"
	"kvorum/protocol/mirror"
)

func TestOnlyNewRoutesEndABackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, routes := &fetcher{routes: newMailbox[[]*route]()}, []*route{{partition: new(partition)}}
		for _, want := range []time.Duration{0, time.Second} {
			start := time.Now()
			f.routes.put(routes)
			if f.sleep(t.Context(), time.Second); time.Since(start) != want {
				t.Errorf("slept for %v, want %v", time.Since(start), want)
			}
		}
	})
}

func TestStoppedRouterCannotReroute(t *testing.T) {
	p, current := newPartition(nil, assignment{}, mirror.Partition{}, nil, nil), new(route)
	stopped, stop := context.WithCancel(t.Context())
	stop()
	p.reroute(t.Context(), current, nil)
	if p.reroute(stopped, nil, errors.New("expired credentials")); p.route != current || p.progress.load().err != nil {
		t.Errorf("route %v and error %v, want the route of the new router", p.route, p.progress.load().err)
	}
}

// Apache Kafka can exceed the limit of a fetch without any oversized batch.
func TestOversizedResponseFirstLowersTheLimit(t *testing.T) {
	f, r := new(fetcher), &route{partition: new(partition)}
	f.assign([]*route{r})
	s := f.states[r.partition.name]
	for _, want := range []bool{false, true} {
		f.session.set(s, core.Request{Kind: core.Fetch})
		if f.handleOversized(errors.New("too large")); !f.reduced || s.suspect != want {
			t.Errorf("reduced is %v and suspect is %v, want true and %v", f.reduced, s.suspect, want)
		}
	}
}
