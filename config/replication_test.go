package config

import (
	"slices"
	"testing"
)

func TestStoredDefaultIsDescribedAsADefault(t *testing.T) {
	layers := Layers{Cluster: map[string]string{MinISRKey: "1"}}
	for stored, want := range map[string]Source{StoredDefault(2): FromDefault, "2": FromTopic, "002": FromTopic} {
		configs := map[string]string{MinISRKey: stored}
		entries := layers.DescribeTopic(configs)
		e := entries[slices.IndexFunc(entries, func(e Entry) bool { return e.Name == MinISRKey })]
		if v, _ := layers.Topic(configs, MinISRKey); v.Int != 2 || *e.Value != "2" || e.Source != want || e.Synonyms[0].Source != want {
			t.Errorf("%q is %d, and is described as %q from source %d, want 2 from source %d", stored, v.Int, *e.Value, e.Source, want)
		}
	}
}
