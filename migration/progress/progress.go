// Package progress defines the status of a running migration from ZooKeeper, as shown to operators and scripts. The active controller fills it in
// from its driver (package node) and returns it as JSON in the DescribeMigration response, and the CLI displays it. The package does no I/O.
//
//kvorum:pure
package progress

import (
	"fmt"
	"strings"

	"kvorum/internal/kafka"
	"kvorum/migration/driver"
)

// Progress is the migration status reported by one controller.
type Progress struct {
	Node   kafka.NodeID `json:"node"`
	Active bool         `json:"active"` // true on the quorum leader; other controllers report only the log state
	// ZooKeeper is the controller's zookeeper.connect, or "" if the operator has removed it after finalization.
	ZooKeeper string `json:"zookeeper"`
	ClusterID string `json:"cluster_id"`
	// State is the name of a driver.State. Log is the state in the metadata log: none, pre-migration, migration or post-migration.
	State string `json:"state"`
	Log   string `json:"log"`
	// Reason explains why State is STOPPED. Error is the error of the last failed step, which is retried.
	Reason string `json:"reason,omitempty"`
	Error  string `json:"error,omitempty"`
	// Action is the step in progress, and SinceMs is its start time in Unix milliseconds.
	Action  string `json:"action,omitempty"`
	SinceMs int64  `json:"since_ms,omitempty"`
	// NodesRead is the number of znodes read for the metadata copy.
	NodesRead int `json:"nodes_read,omitempty"`
	// Offset is the last committed offset. Written is the last offset written to ZooKeeper, or -1 if nothing has been written in this leader epoch. Lag
	// is the difference between them during dual write.
	Offset  kafka.Offset `json:"offset"`
	Written kafka.Offset `json:"written"`
	Lag     int64        `json:"lag"`
	// ControllerEpoch is the /controller_epoch of this controller's claim, or 0 before the claim.
	ControllerEpoch int32 `json:"controller_epoch"`
	// AwaitedControllers lists the controllers that have not registered as ready for migration. AwaitedBrokers lists the brokers in ZooKeeper that have
	// not registered with this controller.
	AwaitedControllers []kafka.NodeID   `json:"awaited_controllers"`
	AwaitedBrokers     []kafka.BrokerID `json:"awaited_brokers"`
	ZooKeeperMode      []kafka.BrokerID `json:"zookeeper_mode_brokers"`
	KRaftMode          []kafka.BrokerID `json:"kraft_mode_brokers"`
	// Told reports how much metadata each broker in ZooKeeper mode has received.
	Told []Told `json:"told"`
	// OnlyInLog describes the metadata that dual write cannot store, and that a rollback would therefore lose. It is nil if the controller's release does
	// not report this.
	OnlyInLog []string `json:"only_in_log"`
}

// Told reports how much metadata one broker in ZooKeeper mode has received.
type Told struct {
	Broker  kafka.BrokerID `json:"broker"`
	Address string         `json:"address"`
	Offset  kafka.Offset   `json:"offset"` // -1 before the first update
	Lag     int64          `json:"lag"`
	Error   string         `json:"error,omitempty"`
}

// LogName returns the name of a migration state in the metadata log.
func LogName(s driver.LogState) string {
	switch s {
	case driver.None:
		return "none"
	case driver.Migration:
		return "migration"
	case driver.PreMigration:
		return "pre-migration"
	case driver.PostMigration:
		return "post-migration"
	}
	return fmt.Sprintf("unknown (%d)", s)
}

// Next describes the next step. The prefix states whether the operator or the controllers perform it.
func (p *Progress) Next() string {
	switch p.State {
	case driver.Inactive.String():
		return "none: this is not the active controller"
	case driver.WaitForQuorum.String():
		if len(p.AwaitedControllers) == 0 {
			return "controllers: reading the state of ZooKeeper"
		}
		return fmt.Sprintf("operator: start %s with zookeeper.metadata.migration.enable=true and the other configs that kvorum migrate plan lists",
			Nodes("controller", p.AwaitedControllers))
	case driver.WaitForBrokers.String():
		if len(p.AwaitedBrokers) == 0 {
			return "controllers: waiting for brokers in ZooKeeper"
		}
		return fmt.Sprintf("operator: restart %s in migration mode, one at a time, with the file from kvorum migrate broker-config --to migration",
			Nodes("broker", p.AwaitedBrokers))
	case driver.WaitForStart.String():
		return "operator: all brokers have registered; run kvorum migrate start --execute (required by kvorum.migration.start=command)"
	case driver.BecomeController.String(), driver.Copying.String(), driver.Syncing.String():
		return "controllers: claiming ZooKeeper and copying the metadata"
	case driver.DualWrite.String():
		if len(p.ZooKeeperMode) > 0 {
			rollback := "run kvorum migrate rollback --execute"
			if len(p.KRaftMode) > 0 {
				rollback = fmt.Sprintf("first restart %s in migration mode", Nodes("broker", p.KRaftMode))
			}
			return fmt.Sprintf("operator: restart %s in KRaft mode, one at a time, with the file from kvorum migrate broker-config --to apache-kraft; "+
				"to roll back instead, %s", Nodes("broker", p.ZooKeeperMode), rollback)
		}
		return "operator: when you are ready, run kvorum migrate finalize --execute; after that, returning to ZooKeeper requires kvorum migrate restore " +
			"and a full cluster shutdown"
	case driver.KRaft.String():
		if p.ZooKeeper == "" {
			return "none: the migration is complete"
		}
		return "operator: remove the ZooKeeper configs from the controllers, restart them one at a time, and stop ZooKeeper"
	case driver.RollingBack.String():
		return "controllers: returning control of ZooKeeper to the brokers"
	case driver.RolledBack.String():
		return "operator: stop the controllers and remove them from the profile, restart the brokers with their config files from before migration mode, " +
			"and empty and reformat the controllers' directories before the next attempt"
	case driver.Stopped.String():
		return "operator: fix the reported problem, then run kvorum migrate resume --execute"
	}
	return "unknown: this release does not recognize the state"
}

// Over reports whether the migration has ended, by finalization or rollback.
func (p *Progress) Over() bool {
	return p.State == driver.KRaft.String() || p.State == driver.RolledBack.String()
}

// Nodes formats IDs with their role, such as "broker 1" or "brokers 1,2".
func Nodes[T ~int32](role string, ids []T) string {
	if len(ids) != 1 {
		role += "s"
	}
	return role + " " + List(ids)
}

// List formats IDs as a comma-separated list, or "-" if there are none.
func List[T ~int32](ids []T) string {
	if len(ids) == 0 {
		return "-"
	}
	var out strings.Builder
	for i, id := range ids {
		if i > 0 {
			out.WriteString(",")
		}
		fmt.Fprint(&out, int32(id))
	}
	return out.String()
}
