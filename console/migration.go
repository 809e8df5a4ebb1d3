package console

import (
	"context"
	"errors"
	"slices"
	"strings"

	"kvorum/admin"
	"kvorum/console/markup"
	"kvorum/migration/progress"
)

// migrationStatus is the status of a migration from ZooKeeper. If Progress is nil, Why gives the reason.
type migrationStatus struct {
	Progress *progress.Progress `json:"progress"`
	Turn     string             `json:"turn,omitempty"`
	Why      string             `json:"why,omitempty"`

	onZooKeeper bool
	requires    string // the permission that the user lacks, if any
}

func loadMigration(v *pageRequest) (m migrationStatus, _ error) {
	controllers, withheld, err := v.throughControllers()
	if err == nil {
		m.Progress, _, err = controllers.MigrationProgress(v.ctx)
	}
	if err != nil {
		m.onZooKeeper = errors.Is(err, admin.ErrOnZooKeeper)
		if isDenied(err) {
			m.requires = describeCluster
		} else if withheld && !controllers.ThroughBrokers {
			m.requires = readMetadataLog
		}
		m.Why = v.cluster.Explain(v.ctx, err).Error()
		return m, context.Cause(v.ctx)
	}
	m.Turn = m.Progress.Next()
	return m, nil
}

// phase is a stage of a migration, with its driver states and its rollback procedure.
type phase struct {
	name, back string
	states     []string
}

var phases = []phase{
	{"Controllers ready", "stop the controllers; ZooKeeper is unchanged", []string{"WAIT_FOR_CONTROLLER_QUORUM"}},
	{"Brokers registered", "stop the controllers; ZooKeeper is unchanged", []string{"WAIT_FOR_BROKERS", "WAIT_FOR_START"}},
	{"Metadata copied from ZooKeeper", "`kvorum migrate rollback`", []string{"BECOME_CONTROLLER", "ZK_MIGRATION", "SYNC_KRAFT_TO_ZK"}},
	{"Rolling restart of brokers in KRaft mode", "`kvorum migrate rollback`, with all brokers in ZooKeeper mode", []string{"DUAL_WRITE"}},
	{"Migration finalized", "`kvorum migrate restore`, with all nodes stopped", []string{"KRAFT_MODE"}},
}

func showMigration(_ *pageRequest, m migrationStatus) markup.Part {
	p := m.Progress
	switch {
	case m.requires != "":
		return notice("The migration status requires " + m.requires + ".")
	case p == nil && m.onZooKeeper:
		return markup.Parts{state(markup.Text("This cluster runs on ZooKeeper.")),
			markup.El("p", prose("`kvorum migrate plan` shows what a migration would do, without changing anything.")),
			markup.El("p", prose("If a migration has started, only the controllers know its progress, and the brokers cannot supply their addresses. Specify them "+
				"with `kvorum console --bootstrap-controller HOST:PORT`."))}
	case p == nil:
		return markup.Parts{state(markup.Text("No migration is in progress.")),
			markup.El("p", prose("Migration applies to clusters that run on ZooKeeper. `kvorum migrate plan` shows what it would do.")),
			markup.El("p", markup.Class("quiet"), markup.Text(m.Why))}
	}
	how := markup.Parts{badge("lead", p.State)}
	if p.Reason != "" {
		how = markup.Parts{badge("bad", p.State), markup.Text(p.Reason + ". ")}
	}
	parts := markup.Parts{
		state(how, markup.Text("Next step: "), prose(m.Turn), markup.Text(".")),
		stats(stat{"In ZooKeeper mode", brokersIn(p.ZooKeeperMode)}, stat{"In KRaft mode", brokersIn(p.KRaftMode)},
			stat{"ZooKeeper write-behind lag", numberOrDash(p.Lag)}, stat{"Metadata log", markup.Text(p.Log)}),
	}
	if p.Error != "" {
		parts = append(parts, problem("The last step failed and will be retried: "+p.Error))
	}
	if p.Action != "" {
		parts = append(parts, markup.El("p", markup.Text("Current controller action: "+p.Action+", since "+timeText(p.SinceMs)+" UTC.")))
	}
	// Refresh only while a migration is in progress, because Apache Kafka controllers log a complaint for each progress request.
	return append(parts, phasesTable(p), propagationTable(p), followMarker)
}

func phasesTable(p *progress.Progress) markup.Part {
	now := slices.IndexFunc(phases, func(one phase) bool { return slices.Contains(one.states, p.State) })
	var lines [][]markup.Part
	for i, one := range phases {
		how := badge("quiet", "pending")
		switch {
		case now < 0:
			how = badge("quiet", "-") // stopped or rolling back
		case i < now, i == now && p.Over():
			how = badge("good", "done")
		case i == now:
			how = badge("lead", "current")
		}
		lines = append(lines, []markup.Part{markup.Text(one.name), how, prose(one.back)})
	}
	return table("Phases", "", textColumns("Phase", "State", "Rollback"), lines)
}

// propagationTable renders how far metadata has been propagated to each broker in ZooKeeper mode.
func propagationTable(p *progress.Progress) markup.Part {
	var lines [][]markup.Part
	for _, b := range p.Told {
		how := badge("good", "up to date")
		switch {
		case b.Error != "":
			how = badge("bad", b.Error)
		case b.Lag > 0:
			how = badge("warn", string(grouped(b.Lag))+" behind")
		}
		lines = append(lines, []markup.Part{markup.Number(b.Broker), how, markup.Text(b.Address), numberOrDash(int64(b.Offset))})
	}
	return table("Brokers in ZooKeeper mode", "The controllers are not sending metadata to any broker in ZooKeeper mode.",
		append(textColumns("Broker", "State", "Address"), numberColumns("Metadata offset")...), lines)
}

func brokersIn[T ~int32](ids []T) markup.Text {
	if len(ids) == 0 {
		return "none"
	}
	return markup.Text(strings.ReplaceAll(progress.List(ids), ",", ", "))
}
