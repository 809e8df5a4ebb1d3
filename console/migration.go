package console

import (
	"context"
	"errors"
	"slices"
	"strings"

	"kvorum/admin/failure"
	"kvorum/admin/migrate"
	"kvorum/console/markup"
	"kvorum/console/web"
	"kvorum/console/widget"
	"kvorum/migration/progress"
)

var migrationRoutes = web.Routes{
	Pages: []*web.Page{
		web.PageOf(web.Page{Pattern: "/migration", API: "/migration", Under: migrationSection, Live: web.WhileMarked, Title: web.Named("Migration from ZooKeeper")},
			loadMigration, showMigration),
	},
}

// migrationStatus is the status of a migration from ZooKeeper. If Progress is nil, Why gives the reason.
type migrationStatus struct {
	Progress *progress.Progress `json:"progress"`
	Turn     string             `json:"turn,omitempty"`
	Why      string             `json:"why,omitempty"`

	onZooKeeper bool
	requires    string // the permission that the user lacks, if any
}

func loadMigration(v *web.Request) (m migrationStatus, _ error) {
	controllers, withheld, err := throughControllers(v)
	if err == nil {
		m.Progress, _, err = migrate.Progress(v.Ctx, controllers)
	}
	if err != nil {
		m.onZooKeeper = errors.Is(err, failure.ErrOnZooKeeper)
		if web.IsDenied(err) {
			m.requires = web.DescribeCluster
		} else if withheld && !controllers.ThroughBrokers {
			m.requires = web.ReadMetadataLog
		}
		m.Why = v.Cluster.Explain(v.Ctx, err).Error()
		return m, context.Cause(v.Ctx)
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

func showMigration(v *web.Request, m migrationStatus) markup.Part {
	p := m.Progress
	switch {
	case m.requires != "":
		return widget.Notice("The migration status requires " + m.requires + ".")
	case p == nil && m.onZooKeeper:
		return markup.Parts{widget.State(markup.Text("This cluster runs on ZooKeeper.")),
			markup.El("p", widget.Prose("`kvorum migrate plan` shows what a migration would do, without changing anything.")),
			markup.El("p", widget.Prose("If a migration has started, only the controllers know its progress, and the brokers cannot supply their "+
				"addresses. Specify them with `kvorum console --bootstrap-controller HOST:PORT`."))}
	case p == nil:
		return widget.Empty("No migration is in progress. Migration applies to clusters that run on ZooKeeper. `kvorum migrate plan` shows what it would do.",
			markup.El("p", markup.El("small", markup.Text(m.Why))))
	}
	how := markup.Parts{widget.Badge("lead", p.State)}
	if p.Reason != "" {
		how = markup.Parts{widget.Badge("bad", p.State), markup.Text(p.Reason + ". ")}
	}
	parts := markup.Parts{
		widget.State(how, markup.Text("Next step: "), widget.Prose(m.Turn), markup.Text(".")),
		widget.Stats(widget.StatOf("In ZooKeeper mode", brokersIn(p.ZooKeeperMode)), widget.StatOf("In KRaft mode", brokersIn(p.KRaftMode)),
			widget.StatOf("ZooKeeper write-behind lag", widget.NumberOrDash(p.Lag)), widget.StatOf("Metadata log", markup.Text(p.Log))),
	}
	if p.Error != "" {
		parts = append(parts, problem("The last step failed and will be retried: "+p.Error))
	}
	if p.Action != "" {
		parts = append(parts, markup.El("p", markup.Text("Current controller action: "+p.Action+", since "+widget.Time(p.SinceMs)+" UTC.")))
	}
	// Refresh only while a migration is in progress, because Apache Kafka controllers log a complaint for each progress request.
	return append(parts, phasesTable(p), propagationTable(v.Paging(""), p), web.FollowMarker)
}

func phasesTable(p *progress.Progress) markup.Part {
	now := slices.IndexFunc(phases, func(one phase) bool { return slices.Contains(one.states, p.State) })
	var lines [][]markup.Part
	for i, one := range phases {
		how := widget.Badge("quiet", "pending")
		switch {
		case now < 0:
			how = widget.Badge("quiet", "-") // stopped or rolling back
		case i < now, i == now && p.Over():
			how = widget.Badge("good", "done")
		case i == now:
			how = widget.Badge("lead", "current")
		}
		lines = append(lines, []markup.Part{markup.Text(one.name), how, widget.Prose(one.back)})
	}
	return widget.Table("Phases", "", widget.TextColumns("Phase", "State", "Rollback"), lines)
}

// propagationTable renders how far metadata has been propagated to each broker in ZooKeeper mode.
func propagationTable(paging widget.Paging, p *progress.Progress) markup.Part {
	var lines [][]markup.Part
	for _, b := range p.Told {
		how := widget.Badge("good", "up to date")
		switch {
		case b.Error != "":
			how = widget.Badge("bad", b.Error)
		case b.Lag > 0:
			how = widget.Badge("warn", widget.Grouped(b.Lag).String()+" behind")
		}
		lines = append(lines, []markup.Part{markup.Number(b.Broker), how, markup.Text(b.Address), widget.NumberOrDash(int64(b.Offset))})
	}
	return paging.Table("Brokers in ZooKeeper mode", "The controllers are not sending metadata to any broker in ZooKeeper mode.",
		append(widget.TextColumns("Broker", "State", "Address"), widget.NumberColumns("Metadata offset")...), lines)
}

func brokersIn[T ~int32](ids []T) markup.Text {
	if len(ids) == 0 {
		return "none"
	}
	return markup.Text(strings.ReplaceAll(progress.List(ids), ",", ", "))
}
