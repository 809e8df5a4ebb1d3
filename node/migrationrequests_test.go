package node

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/migration/progress"
	"kvorum/quorum/controller"
)

func TestMigrationStatusListsNamesOnlyWithAlter(t *testing.T) {
	for granted, listed := range map[kmsg.ACLOperation]bool{kmsg.ACLOperationDescribe: false, kmsg.ACLOperationAlter: true} {
		caller := controller.Caller{Allowed: func(operation, _ int8, _ string) bool { return operation == int8(granted) }}
		got := disclosedTo(caller, progress.Progress{OnlyInLog: []string{"group payroll"}}).OnlyInLog
		if len(got) != 1 || (got[0] == "group payroll") != listed {
			t.Errorf("with %s: got %q", granted, got)
		}
	}
}
