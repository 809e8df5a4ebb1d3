package migrate

import (
	"fmt"
	"strings"
	"testing"

	"kvorum/admin"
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
		{protocol.RollBackMigration, in(driver.DualWrite, driver.Migration, nil, one), "restart broker 1 in migration mode"},
		{protocol.RollBackMigration, in(driver.DualWrite, driver.Migration, one, nil), "<nil>"},
		{protocol.RollBackMigration, in(driver.KRaft, driver.PostMigration, nil, one), "the migration is finalized"},
	} {
		if got := fmt.Sprint(checkAction(c.action, c.status)); !strings.Contains(got, c.want) {
			t.Errorf("action %v in %+v: got %s, want %s", c.action, c.status, got, c.want)
		}
		if got := previewConclusion(c.action, c.status); strings.Contains(got, "Use --execute") != (c.want == "<nil>") {
			t.Errorf("action %v in %+v: the preview ends with %q", c.action, c.status, got)
		}
	}
}

func TestRollbackNeedsConsentToLoseMetadata(t *testing.T) {
	copied := migrating.LogName(driver.Migration)
	for _, c := range []struct {
		status            migrating.Progress
		description, want string
	}{
		{migrating.Progress{Active: true, Log: copied, OnlyInLog: []string{}}, "Rollback freezes", "<nil>"},
		{migrating.Progress{Active: true, Log: copied, OnlyInLog: []string{"team/app"}}, "team/app", "would lose metadata"},
		{migrating.Progress{Active: true, Log: copied}, "does not report", "<nil>"},
		{migrating.Progress{Active: true, Log: copied, Reason: "claimed", Offset: 9}, "claimed", "dual write has stopped"},
		{migrating.Progress{Active: true, Log: copied, Offset: 9, Written: kafka.NoOffset}, "Rollback freezes", "dual write is behind"},
		{migrating.Progress{Log: migrating.LogName(driver.PreMigration)}, "Rollback freezes", "no controller is active"},
		{migrating.Progress{Active: true, Log: migrating.LogName(driver.PreMigration), Offset: 9}, "Rollback freezes", "<nil>"},
	} {
		p, err := awaitDualWrite(t.Context(), admin.Access{}, &c.status) // The timeout is 0, so it sends no request.
		if err == nil {
			err = checkRollbackLosses(p)
		}
		if text := describeRollback(&c.status); !strings.Contains(fmt.Sprint(err), c.want) || !strings.Contains(text, c.description) {
			t.Errorf("%+v: got %v after %q", c, err, text)
		}
	}
}
