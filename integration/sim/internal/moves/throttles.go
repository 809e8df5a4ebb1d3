package moves

import (
	"fmt"
	"slices"
	"strings"

	"kvorum/metadatalog/image"
)

// throttle is a throttle rate of a broker, or one entry in a topic's list of throttled replicas.
type throttle struct {
	resource   image.Resource
	key, value string
}

func (t throttle) String() string {
	return fmt.Sprintf("%s=%s of %q", t.key, t.value, t.resource.Name)
}

// throttlesIn returns the throttles in one config.
func throttlesIn(im *image.Image, resource image.Resource, key string) (all []throttle) {
	if list, _ := im.ConfigValue(resource, key); list != "" && strings.Contains(key, ".replication.throttled.") {
		for value := range strings.SplitSeq(list, ",") {
			all = append(all, throttle{resource, key, value})
		}
	}
	return all
}

// checkThrottles records the throttles that the operator adds and removes, and checks that the balancer leaves them alone.
func (a *Audit) checkThrottles(was *image.Image, resource image.Resource, key string, byOperator bool) {
	before, after := throttlesIn(was, resource, key), throttlesIn(a.image, resource, key)
	for _, t := range before {
		if slices.Contains(after, t) {
			continue
		}
		if a.throttles[t] && !byOperator {
			a.Failf("OperatorThrottlesStay", "the balancer replaced the operator's %v with %v", t, after)
		}
		delete(a.throttles, t)
		a.changedAt = a.Now
	}
	for _, t := range after {
		if slices.Contains(before, t) {
			continue
		}
		if a.changedAt = a.Now; byOperator {
			a.throttles[t] = true
			a.Event("throttle set by the operator")
		} else {
			a.Event("throttle set by the balancer")
		}
	}
}

// CheckNoLeaks checks that nothing remains of the balancer's moves.
func (a *Audit) CheckNoLeaks() {
	for c := range a.image.Configs() {
		if c.Resource == (image.Resource{Type: image.ResourceController, Name: "balancer.moves"}) {
			a.Failf("NoLeakedThrottles", "no move is in progress, but the balancer still owns %v", c.Values())
		}
		for _, key := range c.Keys() {
			for _, t := range throttlesIn(a.image, c.Resource, key) {
				if !a.throttles[t] {
					a.Failf("NoLeakedThrottles", "no move is in progress, but %v remains", t)
				}
			}
		}
	}
}
