package metadatalog_test

import (
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/balancerstate"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/statetable"
)

func TestMarksDifferFromThoseOfTheReassignmentCommands(t *testing.T) {
	for entry, want := range map[string]bool{
		balancerstate.ThrottledReplica(0, 3): true, balancerstate.ThrottledReplica(17, 0): true,
		"0:3": false, "00:3": false, "0000:3": false, "00017:3": false, "*": false,
	} {
		if got := balancerstate.OwnsThrottledReplica(entry); got != want {
			t.Errorf("OwnsThrottledReplica(%q) = %v, want %v", entry, got, want)
		}
	}
	for rate, want := range map[string]bool{balancerstate.Rate(1024): true, "01024": false, "1024": false, "+1024": false} {
		if got := balancerstate.OwnsRate(rate); got != want {
			t.Errorf("OwnsRate(%q) = %v, want %v", rate, got, want)
		}
	}
}

// The stored text is read by other releases, so it must not change.
func TestStoredForm(t *testing.T) {
	move := balancerstate.Move{Topic: "t", From: []kafka.BrokerID{1, 2}, To: []kafka.BrokerID{1, 3}, Goal: "drain", Reason: "why", Bytes: -1, StartedMs: 5}
	rate := image.Resource{Type: image.ResourceBroker, Name: "1"}
	for _, tc := range []struct {
		message   record.Message
		want      string
		transient bool
	}{
		{balancerstate.Pauses.Put(balancerstate.PauseKey, balancerstate.Pause{Principal: "User:a", SinceMs: 5, Reason: "why"}),
			`balancer paused {"principal":"User:a","since_ms":5,"reason":"why"}`, false},
		{balancerstate.Maintenances.Put(3, balancerstate.Maintenance{SinceMs: 5, Inferred: true}), `balancer.maintenance 3 {"since_ms":5,"inferred":true}`, true},
		{balancerstate.Decommissions.Put(3, balancerstate.Decommission{Principal: "User:a", StartedMs: 5, FinishedMs: 6, Replicas: 7,
			Directories: []kafka.DirectoryID{{15: 1}}}),
			`balancer.decommissions 3 {"principal":"User:a",` +
				`"started_ms":5,"finished_ms":6,"replicas":7,"incarnation":"AAAAAAAAAAAAAAAAAAAAAA","directories":["AAAAAAAAAAAAAAAAAAAAAQ"]}`, true},
		{balancerstate.Moves.Put(statetable.Partition{Topic: kafka.TopicID{15: 1}, Partition: 7}, move),
			`balancer.moves AAAAAAAAAAAAAAAAAAAAAQ:7 {"topic":"t","from":[1,2],"to":[1,3],"goal":"drain",` +
				`"reason":"why","bytes":-1,"started_ms":5}`, true},
		{statetable.ConfigRecord(rate, balancerstate.LeaderRate, balancerstate.Rate(9)), "1 leader.replication.throttled.rate +09", true},
		{statetable.ConfigRecord(rate, balancerstate.LeaderRate, "9"), "1 leader.replication.throttled.rate 9", false},
	} {
		r := tc.message.Record.(*record.ConfigRecord)
		if got := r.ResourceName + " " + r.Name + " " + *r.Value; got != tc.want || balancerstate.IsTransient(r) != tc.transient {
			t.Errorf("got %s (transient: %v), want %s (%v)", got, balancerstate.IsTransient(r), tc.want, tc.transient)
		}
	}
}
