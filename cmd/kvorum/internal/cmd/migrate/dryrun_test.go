package migrate

import (
	"fmt"
	"strings"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/migration/driver"
	migrating "kvorum/migration/progress"
	"kvorum/protocol"
)

func TestDryRunPredictsRejection(t *testing.T) {
	in := func(state driver.State, log driver.LogState, zooKeeper, kRaft []kafka.BrokerID) *migrating.Progress {
		return &migrating.Progress{State: state.String(), Log: migrating.LogName(log), ZooKeeperMode: zooKeeper, KRaftMode: kRaft}
	}
	one := []kafka.BrokerID{1}
	for _, c := range []struct {
		action protocol.MigrationAction
		status *migrating.Progress
		want   string
	}{
		{protocol.StartMigration, in(driver.RolledBack, driver.None, one, nil), "the state is ROLLED_BACK"},
		{protocol.StartMigration, in(driver.WaitForBrokers, driver.PreMigration, nil, nil), "not all nodes have registered"},
		{protocol.StartMigration, in(driver.WaitForStart, driver.PreMigration, one, nil), "<nil>"},
		{protocol.FinalizeMigration, in(driver.WaitForStart, driver.PreMigration, one, nil), "the state is " + driver.WaitForStart.String()},
		{protocol.FinalizeMigration, in(driver.DualWrite, driver.Migration, one, nil), "restart broker 1 in KRaft mode"},
		{protocol.FinalizeMigration, in(driver.DualWrite, driver.Migration, nil, one), "<nil>"},
		{protocol.FinalizeMigration, in(driver.KRaft, driver.PostMigration, nil, one), "<nil>"},
		{protocol.RollBackMigration, in(driver.Stopped, driver.PreMigration, one, nil), "stopped before dual write"},
		{protocol.RollBackMigration, in(driver.DualWrite, driver.Migration, nil, one), "restart broker 1 in ZooKeeper mode"},
		{protocol.RollBackMigration, in(driver.DualWrite, driver.Migration, one, nil), "<nil>"},
		{protocol.RollBackMigration, in(driver.KRaft, driver.PostMigration, nil, one), "the migration is finalized"},
	} {
		if got := fmt.Sprint(checkAction(c.action, c.status)); !strings.Contains(got, c.want) {
			t.Errorf("action %v in %+v: got %s, want %s", c.action, c.status, got, c.want)
		}
	}
}

func TestRollbackNeedsConsentToLoseMetadata(t *testing.T) {
	for _, c := range []struct {
		log   driver.LogState
		items []string
		want  string
	}{
		{driver.Migration, []string{}, "<nil>"},
		{driver.Migration, []string{"/kafka-acl/Topic/team/app"}, "would lose metadata"},
		{driver.Migration, nil, "does not report"},
		{driver.PreMigration, nil, "<nil>"},
	} {
		p := &migrating.Progress{Log: migrating.LogName(c.log), OnlyInLog: c.items}
		if got := fmt.Sprint(checkRollbackLosses(p, nil)); !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %s", c, got)
		}
		if err := checkRollbackLosses(p, []string{"only-in-log"}); err != nil {
			t.Errorf("%+v, with --allow: %v", c, err)
		}
		if text := describeRollback(p); len(c.items) > 0 && !strings.Contains(text, c.items[0]) {
			t.Errorf("the description omits the loss: %s", text)
		}
	}
}
