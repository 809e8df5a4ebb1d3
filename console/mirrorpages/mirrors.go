// Package mirrorpages implements the console's Mirrors pages, which show the state and lag of each mirror, and pause, resume, promote or fail it over.
// They do not create or update mirrors, so credentials never pass through the console.
package mirrorpages

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"kvorum/admin/mirrors"
	"kvorum/console/markup"
	"kvorum/console/web"
	"kvorum/console/widget"
	"kvorum/protocol/mirror"
)

const (
	section    = "Mirrors"
	listPath   = "/mirrors"
	mirrorPath = listPath + "/{mirror}"
	topicPath  = mirrorPath + "/topics/{topic}"
)

// Routes holds the Mirrors pages and their actions.
var Routes = web.Routes{
	Pages: []*web.Page{
		web.PageOf(page(listPath, web.Named(section)), loadList, showList),
		web.PageOf(page(mirrorPath, web.ValueOf("mirror")), loadMirror, showMirror),
		web.PageOf(page(topicPath, topicTitle), loadTopic, showTopic),
	},
	Actions: []*web.Action{action("pause", planPause), action("resume", planResume), action("promote", planPromote), action("failover", planFailover)},
}

func page(path string, title func(*web.Request) string) web.Page {
	return web.Page{Pattern: path, API: path, Under: section, Live: web.Always, Title: title, Requires: web.DescribeCluster}
}

func classify(err error) error {
	if errors.Is(err, errors.ErrUnsupported) || errors.Is(err, mirrors.ErrNotFound) {
		return web.NotFound(err)
	}
	return err
}

// loadList returns nil for a cluster that does not support mirrors, because that is not a failure which the user could retry.
func loadList(v *web.Request) (*mirrors.Report, error) {
	report, err := mirrors.Describe(v.Ctx, v.Cluster, "")
	if errors.Is(err, errors.ErrUnsupported) && !web.IsAPIRequest(v.Request) {
		return nil, nil
	}
	return report, classify(err)
}

func showList(v *web.Request, r *mirrors.Report) markup.Part {
	switch {
	case r == nil:
		return widget.Empty("This cluster does not support mirrors, because its brokers run Apache Kafka or an older release of kvorum.")
	case len(r.Mirrors) == 0:
		return markup.Parts{gapWarnings(r.Gaps), widget.Empty("This cluster has no mirrors. To copy topics from another cluster with their offsets, run " +
			"`kvorum mirror create NAME --source HOST:PORT --topics PATTERN`.")}
	}
	var lines [][]markup.Part
	for _, m := range r.Mirrors {
		lines = append(lines, slices.Concat([]markup.Part{widget.Link(m.Name, "mirrors", m.Name), badge(m.Summary.State), markup.Text(strings.Join(m.Source, ", ")),
			widget.Grouped(len(m.TopicStatuses))}, summaryCells(m.Summary)))
	}
	columns := slices.Concat(widget.TextColumns("Mirror", "State", "Source"), widget.NumberColumns("Topics"), summaryColumns)
	return markup.Parts{gapWarnings(r.Gaps), v.Paging("").Table("Mirrors", "", web.WithOptional(columns, "Source", "Topics", "Partitions"), lines)}
}

var summaryColumns = widget.NumberColumns("Partitions", "Lag in records", "Lag in time")

func summaryCells(s mirrors.Summary) []markup.Part {
	return []markup.Part{widget.Grouped(s.Partitions), widget.NumberOrDash(s.LagRecords), age(s.LagMs)}
}

// age formats milliseconds, in whole seconds from one second on. A negative age is unknown.
func age(ms int64) widget.Quantity {
	if ms > 1000 {
		ms -= ms % 1000
	}
	return widget.Duration(ms)
}

func summaryStats(s mirrors.Summary) (stats []widget.Stat) {
	for i, cell := range summaryCells(s) {
		stats = append(stats, widget.StatOf(summaryColumns[i].Name, cell))
	}
	return stats
}

func gapWarnings(gaps []mirrors.Gap) (parts markup.Parts) {
	for _, g := range gaps {
		parts = append(parts, warning(fmt.Sprintf("This page is incomplete: %s.", g.Message)))
	}
	return parts
}

// warning renders text that a broker or the source has supplied. Unlike widget.Warning, it does not format backquoted text as a command to run.
func warning(text string) markup.Part {
	return markup.El("p", markup.Class("warning"), markup.Text(text))
}

func badge(state mirror.State) markup.Part {
	kind := "warn"
	switch {
	case state.Stopped():
		kind = "bad"
	case state == mirror.StateMirroring:
		kind = "good"
	case state == mirrors.StatePromoted, state == mirror.StatePaused:
		kind = "quiet"
	case mirrors.Healthy(state):
		kind = "lead"
	}
	return widget.Badge(kind, string(state))
}

// stateLine renders the state of a mirror or a topic with a sentence that explains it.
func stateLine(state mirror.State) markup.Part {
	var text string
	switch {
	case state.Stopped():
		text = "Partitions have stopped until an operator intervenes."
	case state == mirror.StateMirroring, state == mirror.StateVerifying:
		text = "Records are copied with their offsets. Mirror topics are read-only until they are promoted."
	case state == mirror.StatePaused:
		text = "Paused topics are not copied until they are resumed."
	case state == mirrors.StateIncomplete:
		text = "Some topics, group offsets or ACLs are not copied. The findings show why."
	case state == mirror.StateRetrying:
		text = "Requests are failing, and are retried automatically."
	case state == mirror.StateSealing, state == mirrors.StateSealed:
		text = "A promotion or failover is in progress. A topic accepts writes once all of its partitions are sealed."
	case state == mirrors.StatePromoted:
		text = "Mirroring has ended. Promoted topics accept writes."
	default:
		text = "A leader or the coordinator has not reported yet."
	}
	if mirrors.Stale(state) {
		text += " The source may be further ahead than the lag in records shows."
	}
	return widget.State(badge(state), markup.Text(text))
}
