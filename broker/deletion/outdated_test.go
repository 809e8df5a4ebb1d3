package deletion

import (
	"strings"
	"testing"
)

func TestOutdatedLogIsDroppedOnlyIfOthersHaveItsRecords(t *testing.T) {
	complete := Holder{IntactEnd: 100}
	for name, c := range map[string]struct {
		change func(*Outdated)
		want   string
	}{
		"two complete replicas":       {func(*Outdated) {}, ""},
		"one of two replicas":         {func(o *Outdated) { o.Replicas, o.InSync = 2, []Holder{complete} }, ""},
		"two of five replicas":        {func(o *Outdated) { o.Replicas = 5 }, ""},
		"a loss below the log start":  {func(o *Outdated) { o.InSync[1].Compaction.LossEnd = 10 }, ""},
		"one of three replicas":       {func(o *Outdated) { o.InSync = []Holder{complete} }, "too few"},
		"no other replica":            {func(o *Outdated) { o.Replicas, o.InSync = 1, nil }, "too few"},
		"a corrupt replica":           {func(o *Outdated) { o.InSync[1].IntactEnd = 99 }, "too few"},
		"an overcompacted replica":    {func(o *Outdated) { o.InSync[1].Compaction.LossEnd = 11 }, "too few"},
		"in the ISR or the ELR":       {func(o *Outdated) { o.Electable = true }, "ELR"},
		"a tail that may have forked": {func(o *Outdated) { o.Matched = false }, "compared"},
		"a prefix that others lack":   {func(o *Outdated) { o.Claimed = true }, "lack"},
		"values that others may lack": {func(o *Outdated) { o.Own.Compaction.LossEnd = 11 }, "lack"},
	} {
		o := Outdated{Own: State{Start: 10}, End: 100, Matched: true, Replicas: 3, InSync: []Holder{complete, complete}}
		c.change(&o)
		if got := o.Obstacle(); (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
