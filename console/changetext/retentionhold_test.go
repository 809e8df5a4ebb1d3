package changetext

import "testing"

func TestRetentionHoldChanges(t *testing.T) {
	entry := new(`{"topic":"orders","cause":"config-restore"}`)
	for want, change := range map[string][2]*string{
		"Retention and compaction of topic orders suspended":       {nil, entry},
		"Retention and compaction of topic orders resumed":         {entry, nil},
		"Retention and compaction of the topic with ID ID resumed": {nil, nil},
	} {
		if got := controllerChange("retention.holds", "ID", change[0], change[1]); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
