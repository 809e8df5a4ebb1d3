package controller

import (
	"reflect"
	"testing"

	"kvorum/config"
)

// TestMemo checks that a Memo returns the same results as an uncached computation when the config layers change, and that it does not recompute a
// result whose inputs are unchanged.
func TestMemo(t *testing.T) {
	var m Memo
	for _, l := range []config.Layers{
		{},
		{Cluster: map[string]string{"log.retention.ms": "1000"}},
		{Cluster: map[string]string{"log.retention.ms": "2000"}},
		{Broker: map[string]string{"log.retention.ms": "3000"}, Cluster: map[string]string{"log.retention.ms": "2000"}},
		{},
	} {
		got := m.topicDefaults(l, nil)
		if want := createdConfigs(l, nil); !reflect.DeepEqual(got, want) {
			t.Errorf("layers %v: got %v, want %v", l, got, want)
		}
		if again := m.topicDefaults(l, nil); &again[0] != &got[0] {
			t.Errorf("layers %v: the result was recomputed", l)
		}
	}
}
