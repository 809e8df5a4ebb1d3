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

// migrating is where a migration from ZooKeeper stands; without Progress, Why there is none.
type migrating struct {
	Progress *progress.Progress `json:"progress"`
	Turn     string             `json:"turn,omitempty"`
	Why      string             `json:"why,omitempty"`

	onZooKeeper bool
}

func loadMigration(v *visit) (m migrating, _ error) {
	controllers, err := v.throughControllers()
	if err == nil {
		m.Progress, _, err = controllers.MigrationProgress(v.ctx)
	}
	if err != nil {
		m.onZooKeeper = errors.Is(err, admin.ErrOnZooKeeper)
		m.Why = v.cluster.Explain(v.ctx, err).Error()
		return m, context.Cause(v.ctx)
	}
	m.Turn = m.Progress.Next()
	return m, nil
}

// phase is a part of a migration: the driver's states in it, and the way back from there.
type phase struct {
	name, back string
	states     []string
}

var phases = []phase{
	{"The controllers are ready", "stop them: ZooKeeper is untouched", []string{"WAIT_FOR_CONTROLLER_QUORUM"}},
	{"The brokers have registered", "stop the controllers: ZooKeeper is untouched", []string{"WAIT_FOR_BROKERS", "WAIT_FOR_START"}},
	{"ZooKeeper's metadata is copied", "`kvorum migrate rollback`", []string{"BECOME_CONTROLLER", "ZK_MIGRATION", "SYNC_KRAFT_TO_ZK"}},
	{"The brokers go over, one after the other", "`kvorum migrate rollback`, with all brokers in ZooKeeper mode", []string{"DUAL_WRITE"}},
	{"ZooKeeper is no longer needed", "`kvorum migrate restore`, with everything stopped", []string{"KRAFT_MODE"}},
}

func showMigration(_ *visit, m migrating) markup.Part {
	p := m.Progress
	switch {
	case p == nil && m.onZooKeeper:
		return markup.Parts{state(markup.Text("This cluster runs on ZooKeeper.")),
			markup.El("p", prose("`kvorum migrate plan` says what a migration would do, and changes nothing.")),
			markup.El("p", prose("If one has begun, its controllers know how far it is, and the brokers do not know them: "+
				"`kvorum console --bootstrap-controller HOST:PORT` names them."))}
	case p == nil:
		return markup.Parts{state(markup.Text("No migration is under way.")),
			markup.El("p", prose("It is for clusters that run on ZooKeeper: `kvorum migrate plan` says what it would do to one.")),
			markup.El("p", markup.Class("quiet"), markup.Text(m.Why))}
	}
	how := markup.Parts{mark("lead", p.State)}
	if p.Reason != "" {
		how = markup.Parts{mark("bad", p.State), markup.Text(p.Reason + ". ")}
	}
	parts := markup.Parts{
		state(how, markup.Text("The turn is "), prose(m.Turn), markup.Text(".")),
		facts(fact{"In ZooKeeper mode", brokersIn(p.ZooKeeperMode)}, fact{"In KRaft mode", brokersIn(p.KRaftMode)},
			fact{"Changes that ZooKeeper lacks", known(p.Lag)}, fact{"Metadata log", markup.Text(p.Log)}),
	}
	if p.Error != "" {
		parts = append(parts, problem("The last step failed, and is tried again: "+p.Error))
	}
	if p.Action != "" {
		parts = append(parts, markup.El("p", markup.Text("The controllers' step is: "+p.Action+", since "+timeText(p.SinceMs)+" UTC.")))
	}
	// Only now the controllers are asked again and again: Apache's complain in their log of each such question.
	return append(parts, phasesTable(p), toldTable(p), following)
}

func phasesTable(p *progress.Progress) markup.Part {
	now := slices.IndexFunc(phases, func(one phase) bool { return slices.Contains(one.states, p.State) })
	var lines [][]markup.Part
	for i, one := range phases {
		how := mark("quiet", "later")
		switch {
		case now < 0:
			how = mark("quiet", "-") // it has stopped, or goes back
		case i < now, i == now && p.Over():
			how = mark("good", "done")
		case i == now:
			how = mark("lead", "now")
		}
		lines = append(lines, []markup.Part{markup.Text(one.name), how, prose(one.back)})
	}
	return table("Phases", "", words("Phase", "State", "The way back"), lines)
}

// toldTable is what brokers in ZooKeeper mode do not know yet.
func toldTable(p *progress.Progress) markup.Part {
	var lines [][]markup.Part
	for _, b := range p.Told {
		how := mark("good", "knows all")
		switch {
		case b.Error != "":
			how = mark("bad", b.Error)
		case b.Lag > 0:
			how = mark("warn", string(grouped(b.Lag))+" behind")
		}
		lines = append(lines, []markup.Part{markup.Number(b.Broker), how, markup.Text(b.Address), known(int64(b.Offset))})
	}
	return table("Brokers in ZooKeeper mode", "There are none that the controllers tell of the metadata.",
		append(words("Broker", "State", "Address"), numbers("Told up to")...), lines)
}

func brokersIn[T ~int32](ids []T) markup.Text {
	if len(ids) == 0 {
		return "none"
	}
	return markup.Text(strings.ReplaceAll(progress.List(ids), ",", ", "))
}

// throughControllers is the access to the controllers: at the addresses in the options, or else through the brokers.
func (v *visit) throughControllers() (admin.Access, error) {
	security, err := v.controllers()
	if err != nil {
		return admin.Access{}, err
	}
	if len(v.options.Controllers) > 0 {
		return admin.Access{Brokers: v.options.Controllers, Timeout: v.access.Timeout, Security: security}, nil
	}
	through := v.access
	through.ThroughBrokers, through.ControllerSecurity = true, security
	return through, nil
}
