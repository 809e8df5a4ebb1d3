package record

import (
	"testing"

	"kvorum/internal/kafka"
)

func TestPeekAgreesWithDecode(t *testing.T) {
	ids := []kafka.BrokerID{1, 2}
	for name, c := range map[string]struct {
		record  Record
		changes bool
	}{
		"replicas":      {&PartitionChangeRecord{ISR: ids, Replicas: ids}, true},
		"removing":      {&PartitionChangeRecord{RemovingReplicas: ids}, true},
		"empty adding":  {&PartitionChangeRecord{AddingReplicas: ids[:0]}, true},
		"election":      {&PartitionChangeRecord{ISR: ids, Leader: 1, EligibleLeaderReplicas: ids, LastKnownELR: ids}, false},
		"directories":   {&PartitionChangeRecord{Directories: []kafka.UUID{{2}, {3}}}, false},
		"new partition": {&PartitionRecord{Replicas: ids, ISR: ids, AddingReplicas: ids}, false},
		"no-op":         {&NoOpRecord{}, false},
	} {
		value, err := Message{Record: c.record, Version: c.record.HighestVersion()}.Append(nil)
		if err != nil {
			t.Fatal(err)
		}
		if key, changes := KeyOf(value), ChangesAssignment(value); key != c.record.APIKey() || changes != c.changes {
			t.Errorf("%s: got key %d and %t, want key %d and %t", name, key, changes, c.record.APIKey(), c.changes)
		}
		for n := range value {
			if ChangesAssignment(value[:n]) && !c.changes {
				t.Errorf("%s: the first %d bytes change the assignment", name, n)
			}
		}
	}
}
