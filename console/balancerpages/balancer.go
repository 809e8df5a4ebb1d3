// Package balancerpages implements the console's Balancer page, which shows what the balancer is moving, why, and the time left.
package balancerpages

import (
	"errors"
	"fmt"

	"kvorum/admin/balancing"
	"kvorum/console/markup"
	"kvorum/console/web"
	"kvorum/console/widget"
	"kvorum/protocol/balancer"
)

const (
	section, pagePath     = "Balancer", "/balancer"
	pausePath, resumePath = pagePath + "/pause", pagePath + "/resume"
	// listedMoves is the number of planned moves that the page requests. The totals cover the whole plan.
	listedMoves = 1000
)

// Routes holds the Balancer page and its actions.
var Routes = web.Routes{
	Pages: []*web.Page{
		web.PageOf(web.Page{Pattern: pagePath, API: pagePath, Under: section, Live: web.Always, Title: web.Named(section), Requires: web.DescribeCluster},
			load, show),
	},
	Actions: []*web.Action{
		{Path: pausePath, Under: section, Plan: planPause, Requires: web.AlterCluster},
		{Path: resumePath, Under: section, Plan: planResume, Requires: web.AlterCluster},
	},
}

// load returns nil for a cluster without a balancer, because that is not a failure which the user could retry.
func load(v *web.Request) (*balancer.Status, error) {
	status, err := balancing.New(v.Cluster).Status(v.Ctx, listedMoves)
	if errors.Is(err, balancing.ErrUnsupported) && !web.IsAPIRequest(v.Request) {
		return nil, nil
	}
	return status, classify(err)
}

func classify(err error) error {
	if errors.Is(err, balancing.ErrUnsupported) {
		return web.NotFound(err)
	}
	return err
}

func show(v *web.Request, s *balancer.Status) markup.Part {
	if s == nil {
		return widget.Empty("This cluster has no balancer, because its controllers run Apache Kafka or an older release of kvorum. " +
			"To balance it, run `kvorum partitions balance`.")
	}
	parts := markup.Parts{summary(s), figures(s), warnings(s), pauseButton(v, s)}
	if len(s.Decommissions) > 0 {
		parts = append(parts, decommissionsTable(v.Paging("decommissions"), s.Decommissions))
	}
	if len(s.Moving) > 0 {
		parts = append(parts, movingTable(v.Paging("moving"), s.Moving))
	}
	if s.Plan.TotalMoves > 0 {
		parts = append(parts, planTables(v.Paging("plan"), &s.Plan))
	}
	if len(s.Brokers) > 0 {
		parts = append(parts, loadTable(v.Paging("brokers"), s.Brokers))
	}
	if len(s.Recent) > 0 {
		parts = append(parts, endedTable(v.Paging("ended"), s.Recent))
	}
	if s.LastEvaluationMs > 0 {
		parts = append(parts, widget.Notice(fmt.Sprintf("Controller %d evaluated the cluster %s ago.", s.Controller, seconds(s.NowMs-s.LastEvaluationMs))))
	}
	return parts
}

// summary renders the state with a sentence that explains it.
func summary(s *balancer.Status) markup.Part {
	kind, text := "quiet", ""
	switch s.State {
	case balancer.StatePaused:
		kind, text = "warn", "No moves start until the balancer is resumed."
	case balancer.StateMoving:
		kind, text = "lead", "Partitions stay available while they move."
	case balancer.StateOff:
		text = "To get a plan, run `kvorum cluster config set kvorum.balancer.mode=advise`."
	case balancer.StateStarting:
		text = "The first evaluation has not completed."
	case balancer.StateWaiting:
		kind, text = "warn", "No moves start, for the reasons below."
	case balancer.StateAdvising:
		kind, text = "lead", "The plan below is not being run. To let the balancer run it, run `kvorum cluster config set kvorum.balancer.mode=auto`."
	case balancer.StateBalanced:
		if kind, text = "good", "There is nothing to move."; len(s.Findings) > 0 {
			kind, text = "warn", "Moving partitions cannot fix the problems below."
		}
	}
	return widget.State(widget.Badge(kind, string(s.State)), widget.Prose(text))
}

func figures(s *balancer.Status) markup.Part {
	stats := []widget.Stat{widget.StatOf("Mode", markup.Text(s.Mode)), widget.StatOf("Moving", widget.Grouped(len(s.Moving))),
		widget.StatOf("Planned moves", widget.Grouped(s.Plan.TotalMoves))}
	if len(s.Moving) > 0 {
		stats = append(stats, widget.StatOf("Left to copy", widget.Size(s.BytesLeft)), widget.StatOf("Time left", seconds(s.TimeLeftMs)),
			widget.StatOf("Throttle per broker", rate(s.Throttle.BytesPerSecond)))
	}
	return widget.Stats(stats...)
}

// warnings renders the reasons why moves wait, are slow or cannot help.
func warnings(s *balancer.Status) (parts markup.Parts) {
	for _, h := range s.Holds {
		text := "Waiting: " + h.Message
		if h.UntilMs > s.NowMs {
			text += fmt.Sprintf(" (%s left)", seconds(h.UntilMs-s.NowMs))
		}
		parts = append(parts, widget.Warning(text))
	}
	if s.Throttle.BackOff != "" {
		parts = append(parts, widget.Warning("The throttle is reduced: "+s.Throttle.BackOff))
	}
	if brokers := s.Throttle.OperatorBrokers; len(brokers) > 0 {
		parts = append(parts, widget.Warning("An operator's throttle rate applies instead on these brokers: "+markup.PlainText(widget.BrokerLinks(brokers))))
	}
	for _, f := range s.Findings {
		parts = append(parts, widget.Warning(fmt.Sprintf("Cannot fix (%s): %s", f.Goal, f.Message)))
	}
	if s.OmittedFindings > 0 {
		parts = append(parts, widget.Warning(fmt.Sprintf("Further problems that moves cannot fix: %d", s.OmittedFindings)))
	}
	for _, warning := range s.Warnings {
		parts = append(parts, widget.Warning(warning))
	}
	return parts
}

// seconds formats a duration, rounded up to whole seconds. A negative duration is unknown.
func seconds(ms int64) widget.Quantity {
	if ms > 0 {
		ms = (ms + 999) / 1000 * 1000
	}
	return widget.Duration(ms)
}

// rate formats bytes per second. A negative rate is unknown.
func rate(bytesPerSecond int64) widget.Quantity {
	q := widget.Size(bytesPerSecond)
	if bytesPerSecond >= 0 {
		q.Text += "/s"
	}
	return q
}
