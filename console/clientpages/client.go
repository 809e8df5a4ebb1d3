package clientpages

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/admin/clients"
	"kvorum/console/markup"
	"kvorum/console/web"
	"kvorum/console/widget"
)

func clientTitle(v *web.Request) string { return displayID(identityOf(v.URL.Query()).ClientID) }

// loadClient returns a report with exactly one client.
func loadClient(v *web.Request) (*clients.Report, error) {
	report, err := clients.Describe(v.Ctx, v.Cluster, identityOf(v.URL.Query()))
	switch {
	case err != nil:
		return nil, classify(err)
	case len(report.Clients) > 0:
		return report, nil
	case !report.Complete:
		return nil, fmt.Errorf("cannot tell whether the client is connected: %s", report.Gaps[0].Message)
	}
	return nil, web.NotFound(errors.New("the client is not connected"))
}

func showClient(v *web.Request, report *clients.Report) markup.Part {
	c := &report.Clients[0]
	state, d := widget.Badge("good", "connected"), c.Details
	if c.Connections == 0 {
		state = widget.Badge("quiet", "disconnected")
	}
	who := []string{c.Principal, c.Host, software(c.Identity)}
	stat := func(name string, q widget.Quantity) widget.Stat {
		return widget.StatOf(name, web.Partial(q, !report.Complete))
	}
	parts := markup.Parts{
		widget.State(state, markup.Text(strings.Join(slices.DeleteFunc(who, func(s string) bool { return s == "" }), " · "))), gapWarnings(report.Gaps),
		widget.Stats(stat("Requests", widget.Grouped(c.Recent.Requests)), stat("Mean latency", latency(c.Recent, c.Recent.MeanLatency())),
			stat("Max latency", latency(c.Recent, c.Recent.MaxLatency())), stat("Errors", widget.Grouped(c.Recent.Failed)),
			stat("Throttled", widget.Duration(c.Recent.Throttle().Milliseconds()))),
		widget.Notice(fmt.Sprintf("The figures above cover the last %s. The tables cover each connection since it was opened.", recentPeriod)),
		errorsTable(v.Paging("errors"), d), omitted(d.OtherErrors, "older errors"),
		apisTable(v.Paging("apis"), d), omitted(d.OtherRequests, "requests of other APIs"),
		connectionsTable(v.Paging("connections"), d), omitted(d.OmittedConnections, "connections"),
	}
	if text, ok := noMetricsTexts[clients.PushStateOf(c, report.Complete)]; ok && !c.Internal {
		parts = append(parts, widget.Empty(text))
	}
	for i := range d.Instances {
		parts = append(parts, instanceSection(v, &d.Instances[i]))
	}
	return append(parts, omitted(d.OmittedInstances, "instances"))
}

// noMetricsTexts explains why a client has no pushed metrics. A rejection is explained in the section of its instance.
var noMetricsTexts = map[clients.PushState]string{
	clients.PushUnknown:   "The brokers in this result have no metrics from this client. It may push them to another broker.",
	clients.PushPending:   "This client is subscribed, but has not pushed metrics yet. Its first push can take 1.5 times the interval.",
	clients.NotSubscribed: "This client pushes no metrics, because no subscription matches it. Create one with `kvorum client subscription set NAME`.",
	clients.NoTelemetry:   "This client pushes no metrics. Its library does not support KIP-714, or telemetry is disabled in the client or on the brokers.",
}

// omitted renders the number of entries that a table lacks, or nothing if there are none.
func omitted[N int | int64](n N, what string) markup.Part {
	if n == 0 {
		return nil
	}
	return widget.Notice(fmt.Sprintf("Not shown: %s %s.", widget.Grouped(n), what))
}

func timestamp(t time.Time) markup.Text { return markup.Text(t.UTC().Format(time.DateTime)) }

// activityColumns returns the named columns, followed by the columns of activityCells.
func activityColumns(names ...string) []widget.Column {
	columns := append(widget.TextColumns(names...),
		widget.NumberColumns("Requests", "Bytes in", "Bytes out", "Mean latency", "Max latency", "Errors", "Throttled")...)
	return web.WithOptional(columns, "Bytes in", "Bytes out", "Max latency", "Listener", "Connected (UTC)")
}

func activityCells(a clients.Activity, first ...markup.Part) []markup.Part {
	return append(first, widget.Grouped(a.Requests), widget.Size(a.BytesIn), widget.Size(a.BytesOut), latency(a, a.MeanLatency()), latency(a, a.MaxLatency()),
		flagged("bad", widget.Grouped(a.Failed)), flagged("warn", widget.Duration(a.Throttle().Milliseconds())))
}

func errorsTable(paging widget.Paging, d *clients.Details) markup.Part {
	if len(d.Errors) == 0 {
		return nil
	}
	var lines [][]markup.Part
	for _, e := range d.Errors {
		lines = append(lines, []markup.Part{markup.Text(e.API), markup.Text(e.Name), timestamp(e.LastAt), widget.Grouped(e.Count)})
	}
	return paging.Table("Errors", "", append(widget.TextColumns("API", "Error", "Latest (UTC)"), widget.NumberColumns("Count")...), lines)
}

func apisTable(paging widget.Paging, d *clients.Details) markup.Part {
	var lines [][]markup.Part
	for _, a := range d.APIs {
		lines = append(lines, activityCells(a.Activity, markup.Text(a.Name), widget.Grouped(int(a.Version))))
	}
	return paging.Table("Requests", "The client has completed no request on an open connection.", activityColumns("API", "Version"), lines)
}

func connectionsTable(paging widget.Paging, d *clients.Details) markup.Part {
	var lines [][]markup.Part
	for _, c := range d.Connections {
		lines = append(lines, activityCells(c.Total, widget.BrokerLink(c.Broker), markup.Text(c.Listener), markup.Text(c.Address), timestamp(c.ConnectedAt)))
	}
	return paging.Table("Connections", "The client has no open connection.", activityColumns("Broker", "Listener", "Address", "Connected (UTC)"), lines)
}

// instanceSection renders the latest push of an instance.
func instanceSection(v *web.Request, in *clients.Instance) markup.Part {
	var parts markup.Parts
	if in.Error != "" {
		parts = append(parts, widget.Warning(fmt.Sprintf("Broker %d rejected the latest telemetry request of instance %s with %s.", in.Broker, in.ID, in.Error)))
	}
	if in.PushedAt.IsZero() {
		return parts
	}
	var lines [][]markup.Part
	for _, m := range in.Metrics {
		value := strings.TrimSpace(strconv.FormatFloat(m.Value, 'g', 10, 64) + " " + m.Unit)
		lines = append(lines, []markup.Part{markup.Text(m.Name), widget.OrDash(attributes(m.Attributes)), markup.Text(m.Type), markup.Text(value)})
	}
	columns := append(widget.TextColumns("Metric", "Attributes", "Type"), widget.Column{Name: "Value", Number: true, Unsorted: true})
	return append(parts,
		v.Paging(in.ID.String()).Table("Metrics of instance "+in.ID.String(), "The push has no metrics.", web.WithOptional(columns, "Type"), lines),
		omitted(in.OmittedMetrics, "data points that exceed a limit, or belong to topics that you may not describe"),
		widget.Notice(fmt.Sprintf("Pushed to broker %d at %s UTC. The push interval is %s. %s", in.Broker, timestamp(in.PushedAt), widget.Duration(in.IntervalMs),
			attributes(in.Resource))))
}

func attributes(all map[string]string) string {
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(all)) {
		pairs = append(pairs, name+"="+all[name])
	}
	return strings.Join(pairs, ", ")
}
