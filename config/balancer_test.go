package config

import (
	"reflect"
	"testing"
)

func TestBalancerConfigsAreClusterWideOnly(t *testing.T) {
	for _, tc := range []struct {
		scope Scope
		mode  string
		valid bool
	}{{ScopeCluster, "auto", true}, {ScopeCluster, "on", false}, {ScopeBroker, "auto", false}} {
		if err := ValidateBroker(tc.scope, map[string]string{"kvorum.balancer.mode": tc.mode}); (err == nil) != tc.valid {
			t.Errorf("mode %s in scope %d: error %v, want valid = %v", tc.mode, tc.scope, err, tc.valid)
		}
	}
	l, _ := NewLayers(nil, map[string]string{"kvorum.balancer.mode": "auto"}, map[string]string{"kvorum.balancer.mode": "off"})
	if got := l.Balancer().Mode; got != "auto" {
		t.Errorf("mode = %s, want the dynamic value auto", got)
	}
}

func TestBalancerTopicConfigs(t *testing.T) {
	got := BalancerTopicOf(map[string]string{BalancerExclude: "TRUE", BalancerLeaderRacks: "a, b"})
	if want := (BalancerTopic{Exclude: true, LeaderRacks: []string{"a", "b"}}); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
