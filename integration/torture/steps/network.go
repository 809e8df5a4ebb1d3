//go:build linux

package steps

import (
	"context"
	"fmt"
	"slices"
	"time"

	"kvorum/integration/kit/network"
	"kvorum/integration/torture/plan"
	"kvorum/integration/torture/site"
	"kvorum/internal/clock"
	"kvorum/internal/testkit/testminio"
)

var networkFaults = []kind{
	{plan.Kind{Name: "vanish", Weight: 2}, step.vanish},
	{plan.Kind{Name: "isolate", Weight: 2}, step.isolate},
	{plan.Kind{Name: "cut-link", Weight: 3}, step.cutLink},
	{plan.Kind{Name: "flapping-links", Weight: 2, Longest: 20}, step.flapLinks},
	{plan.Kind{Name: "lossy-links", Weight: 1, Longest: 20}, step.impairLinks},
	{plan.Kind{Name: "dns-outage", Weight: 3, Needs: func(l plan.Layout) bool { return l.HostNames }}, step.failDNS},
	{plan.Kind{Name: "bucket-outage", Weight: 3, Needs: tiered}, step.failBucket},
}

func (s step) vanish(ctx context.Context) error {
	defer s.Cut(site.BothWays(s.node.AllLinks()))()
	defer s.node.Unavailable("is unreachable")()
	return s.hold(ctx, s.node)
}

// isolate leaves the node connected to the clients and the bucket, so that it can act on outdated metadata.
func (s step) isolate(ctx context.Context) error {
	defer s.Cut(site.BothWays(s.node.LinksTo(s.Nodes()...)))()
	defer s.node.Unavailable("reaches no other node")()
	return s.hold(ctx, s.node)
}

func (s step) cutLink(ctx context.Context) error {
	other := plan.Pick(s.rand, s.Nodes()...)
	if other == s.node {
		return errSkipped
	}
	links := site.BothWays(s.node.LinksTo(other))
	direction := s.rand.IntN(3)
	defer s.Cut([][]network.Link{links, links[:1], links[1:]}[direction])()
	return s.hold(ctx, fmt.Sprintf("%v %s %v", s.node, []string{"to and from", "to", "from"}[direction], other))
}

// flapLinks cuts and restores links at about the speed of failure detection.
func (s step) flapLinks(ctx context.Context) error {
	outgoing := s.node.LinksTo(s.Nodes()...)
	if len(outgoing) == 0 {
		return errSkipped
	}
	incoming := slices.DeleteFunc(site.BothWays(outgoing), func(l network.Link) bool { return slices.Contains(outgoing, l) })
	choice := s.rand.IntN(4)
	links := [][]network.Link{site.BothWays(outgoing), outgoing, incoming, site.BothWays([]network.Link{plan.Pick(s.rand, outgoing...)})}[choice]
	upTo := func(limit time.Duration) time.Duration { return time.Duration(s.rand.Int64N(int64(limit))) }
	defer site.Background(ctx, func(ctx context.Context) {
		for ctx.Err() == nil {
			restore := s.Cut(links)
			clock.Sleep(ctx, upTo(4*time.Second))
			restore()
			clock.Sleep(ctx, upTo(2*time.Second))
		}
	})()
	return s.hold(ctx, fmt.Sprintf("%s of %v", []string{"all links", "the outgoing links", "the incoming links", "one link"}[choice], s.node))
}

func (s step) impairLinks(ctx context.Context) error {
	links := site.BothWays(s.node.LinksTo(s.Nodes()...))
	impairment := network.Impairment{Loss: plan.Pick(s.rand, 0, 0.02, 0.2), Jitter: plan.Pick(s.rand, 20*time.Millisecond, 400*time.Millisecond)}
	s.Impair(impairment, links)
	defer s.Impair(network.Impairment{}, links)
	return s.hold(ctx, fmt.Sprintf("%v with %+v", s.node, impairment))
}

func (s step) failDNS(ctx context.Context) error {
	if !s.dnsFault.TryLock() {
		return errSkipped
	}
	defer s.dnsFault.Unlock()
	defer s.DNS.Restore()
	if s.oneIn(2) {
		s.DNS.Fail()
		return s.hold(ctx, "SERVFAIL")
	}
	s.DNS.Hang()
	return s.hold(ctx, "no responses")
}

func (s step) failBucket(ctx context.Context) error {
	if !s.bucketFault.TryLock() {
		return errSkipped
	}
	defer s.bucketFault.Unlock()
	fault := plan.Pick(s.rand, testminio.Down, testminio.Throttled, testminio.Denied, testminio.HungUploads, testminio.LostResponses)
	s.BucketProxy.Set(fault, plan.Pick(s.rand, 0, 0, 300*time.Millisecond))
	defer s.BucketProxy.Set(testminio.Healthy, 0)
	defer s.BucketProxy.ResetUploads()
	if fault != testminio.HungUploads {
		defer s.Main.Expect(site.Problem{Description: "the bucket fails: " + string(fault)})()
	}
	return s.hold(ctx, fault)
}
