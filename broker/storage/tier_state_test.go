package storage_test

import (
	"testing"

	"kvorum/broker/storage/tier"
)

// Every combination of facts must satisfy the rules on which deletions rely.
func TestStatesThatPermitDeletionsNeedEvidence(t *testing.T) {
	seen := map[tier.State]bool{}
	for bits := range 1 << 7 {
		is := func(i int) bool { return bits>>i&1 == 1 }
		f, confirmed := tier.Facts{Enabled: is(0), Disabled: is(1), Marked: is(2), Prefix: is(3), Presumed: is(4), TopicKnown: is(5)}, is(6)
		s := f.State(func() bool { return confirmed })
		seen[s] = true
		untiered := f.Marked && confirmed && !f.Enabled && !f.Presumed
		for rule, holds := range map[string]bool{
			"ordinary retention applies only without any sign of tiering":  (s == tier.Local) == (!f.Enabled && !f.Marked && !f.Presumed),
			"the mark is removed only if it protects nothing":              (s == tier.Leaving) == (untiered && !f.Prefix),
			"a prefix is missing only if the metadata knows the topic":     s.LacksPrefix() == (untiered && f.Prefix && f.TopicKnown),
			"remote records are discarded only on the operator's decision": s != tier.Discarding || f.Disabled,
		} {
			if !holds {
				t.Errorf("%+v, confirmed: %t: state %d violates the rule that %s", f, confirmed, s, rule)
			}
		}
	}
	if len(seen) != int(tier.Stranded)+1 {
		t.Errorf("only the states %v are reachable", seen)
	}
}
