//go:build linux

package steps

import (
	"testing"

	"kvorum/integration/kit/history"
	"kvorum/integration/torture/plan"
	"kvorum/integration/torture/site"
)

func TestDisposableTopicsAlternateBetweenTieredAndExpiring(t *testing.T) {
	var sys System
	sys.Main = &site.Cluster{Layout: plan.Layout{Tiered: true}}
	for range 3 {
		if spec := sys.nextDisposable(); !spec.Tiered || spec.Retention != history.Forever {
			t.Errorf("got %+v, want a tiered topic with unlimited retention", spec)
		}
		sys.newTopicName() // A step that creates a topic must not affect the order.
		if spec := sys.nextDisposable(); spec.Tiered || spec.Compacted || spec.Retention != oneDay {
			t.Errorf("got %+v, want a topic whose local segments expire", spec)
		}
	}
}
