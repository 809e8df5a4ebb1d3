package client

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/clients"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/output"
)

func describeCommand(flags *connect.BrokerFlags) *cobra.Command {
	selection := clients.Selection{Filter: clients.Filter{Internal: true}}
	var out output.Printer
	cmd := &cobra.Command{
		Use: "describe CLIENT", Short: "Show the connections, requests, errors and pushed metrics of a client", Args: cobra.ExactArgs(1),
		Long: "Show the connections of a client, its requests by API and version, its errors, and the metrics that\n" +
			"it last pushed. CLIENT is a client ID or a client instance ID.\n\n" +
			"Clients that share the client ID are shown one after another. The command exits with status 1 if\n" +
			"there is none, and with status 2 if the clients of a broker are missing from the result.",
		Example: "  kvorum client describe orders-producer\n  kvorum client describe rdkafka --host 10.0.0.7\n" +
			"  kvorum client describe xVhSAnuJTFmOaWmhcTWeDw -o json",
		RunE: func(cmd *cobra.Command, args []string) error {
			checkFilterSyntax(cmd, selection.Filter)
			if err := checkSelection(&selection); err != nil {
				return err
			}
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				report, err := clients.Find(ctx, c, args[0], selection)
				if err != nil {
					return err
				}
				if len(report.Clients) == 0 && report.Complete {
					return fmt.Errorf("no matching client has the client ID or instance ID %q: list the clients with `kvorum client list`", args[0])
				}
				if out.IsTable() && len(report.Clients) > 0 {
					err = printClients(cmd, &out, report.Clients, report.Complete && len(selection.Brokers) == 0)
				} else {
					err = out.PrintOr(cmd, noneFound(report), report, nil)
				}
				if err != nil {
					return err
				}
				return incomplete(report)
			})
		},
	}
	addSelectionFlags(cmd, &selection)
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

// printClients prints the details of each client. allBrokers is as in clients.PushStateOf.
func printClients(cmd *cobra.Command, out *output.Printer, all []clients.Client, allBrokers bool) error {
	now := time.Now()
	for i := range all {
		c := &all[i]
		if i > 0 {
			output.Fprintln(cmd.OutOrStdout())
		}
		tables := [][][]string{
			identityTable(c), periodTable(c), connectionTable(c.Details, now), apiTable(c.Details), errorTable(c.Details, now),
		}
		for j := range c.Details.Instances {
			tables = append(tables, instanceTable(&c.Details.Instances[j], now), metricTable(&c.Details.Instances[j]))
		}
		if err := out.PrintTables(cmd, nil, tables...); err != nil {
			return err
		}
		for _, text := range describeNotes(c, allBrokers) {
			note(cmd, "%s", text)
		}
	}
	note(cmd, "The figures of connections, APIs and errors cover each open connection since it was opened.")
	return nil
}

func identityTable(c *clients.Client) [][]string {
	return [][]string{
		{"CLIENT", "PRINCIPAL", "HOST", "SOFTWARE", "VERSION", "BROKERS", "CONNECTIONS"},
		{
			output.OrDash(c.ClientID), principal(c.Identity), c.Host, output.OrDash(c.Software), output.OrDash(c.SoftwareVersion), output.IDs(c.Brokers),
			strconv.Itoa(c.Connections),
		},
	}
}

func periodTable(c *clients.Client) [][]string {
	if c.Connections == 0 {
		return nil
	}
	return [][]string{
		slices.Concat([]string{"PERIOD"}, activityHeader),
		slices.Concat([]string{recentPeriod}, activityCells(c.Recent)),
		slices.Concat([]string{"since connected"}, activityCells(c.Total)),
	}
}

func connectionTable(d *clients.Details, now time.Time) [][]string {
	rows := [][]string{slices.Concat([]string{"BROKER", "LISTENER", "ADDRESS", "CONNECTED", "LAST REQUEST"}, activityHeader)}
	for _, c := range d.Connections {
		first := []string{output.Decimal(int64(c.Broker)), c.Listener, c.Address, ago(c.ConnectedAt, now), ago(c.LastRequestAt, now)}
		rows = append(rows, slices.Concat(first, activityCells(c.Total)))
	}
	return rows
}

func apiTable(d *clients.Details) [][]string {
	rows := [][]string{slices.Concat([]string{"API", "VERSION"}, activityHeader)}
	for _, a := range d.APIs {
		rows = append(rows, slices.Concat([]string{a.Name, output.Decimal(int64(a.Version))}, activityCells(a.Activity)))
	}
	if d.OtherRequests > 0 {
		rows = append(rows, slices.Concat([]string{"(other)", "-", output.Decimal(d.OtherRequests)}, slices.Repeat([]string{"-"}, len(activityHeader)-1)))
	}
	return rows
}

func errorTable(d *clients.Details, now time.Time) [][]string {
	rows := [][]string{{"API", "ERROR", "COUNT", "LAST"}}
	for _, e := range d.Errors {
		rows = append(rows, []string{e.API, e.Name, output.Decimal(e.Count), ago(e.LastAt, now)})
	}
	if d.OtherErrors > 0 {
		rows = append(rows, []string{"(other)", "-", output.Decimal(d.OtherErrors), "-"})
	}
	return rows
}

func instanceTable(i *clients.Instance, now time.Time) [][]string {
	return [][]string{
		{"INSTANCE", "BROKER", "STATE", "INTERVAL", "LAST PUSH", "CLIENT AVG LATENCY", "CLIENT MAX LATENCY", "ATTRIBUTES"},
		{
			i.ID.String(), output.Decimal(int64(i.Broker)), instanceState(i), interval(i.IntervalMs), ago(i.PushedAt, now),
			pushedMillis(i.Summary.LatencyAvgMs), pushedMillis(i.Summary.LatencyMaxMs), pairs(i.Resource),
		},
	}
}

func instanceState(i *clients.Instance) string {
	switch {
	case i.Terminated:
		return "terminated"
	case i.Error != "":
		return "rejected: " + i.Error
	case !i.Subscribed:
		return "not subscribed"
	case i.PushedAt.IsZero():
		return "subscribed"
	}
	return "pushing"
}

func metricTable(i *clients.Instance) [][]string {
	rows := [][]string{{"METRIC", "TYPE", "VALUE", "ATTRIBUTES"}}
	for _, m := range i.Metrics {
		rows = append(rows, []string{m.Name, m.Type, strings.TrimSpace(number(m.Value) + " " + m.Unit), pairs(m.Attributes)})
	}
	return rows
}

// describeNotes returns what the tables of a client omit, and why it has no pushed metrics.
func describeNotes(c *clients.Client, allBrokers bool) (notes []string) {
	d := c.Details
	if d.OmittedConnections > 0 {
		notes = append(notes, fmt.Sprintf("Not shown: %s, which the other figures include.", output.Count(d.OmittedConnections, "more connection")))
	}
	if d.OmittedInstances > 0 {
		notes = append(notes, fmt.Sprintf("Not shown: %s, because of the size limit. Describe an instance by its ID.",
			output.Count(d.OmittedInstances, "more instance")))
	}
	for _, i := range d.Instances {
		if i.OmittedMetrics > 0 {
			notes = append(notes, fmt.Sprintf("Not shown: %s of instance %s, because of the size limit or because the principal may not describe the topic.",
				output.Count(i.OmittedMetrics, "data point"), i.ID))
		} else if len(i.Metrics) == 0 && !i.PushedAt.IsZero() {
			notes = append(notes, fmt.Sprintf("The latest push of instance %s contained no metrics. The client had no values to report for the "+
				"subscribed prefixes.", i.ID))
		}
	}
	if text, ok := noMetricsNotes[clients.PushStateOf(c, allBrokers)]; ok && !c.Internal {
		notes = append(notes, text)
	}
	return notes
}

// noMetricsNotes explains why a client has no pushed metrics.
var noMetricsNotes = map[clients.PushState]string{
	clients.PushUnknown:  "The brokers in this result have no metrics from this client. It may push them to another broker.",
	clients.PushRejected: "This client has no metrics, because a broker rejected its latest telemetry request. STATE shows the error.",
	clients.PushPending: "This client is subscribed, but has not pushed metrics yet. " +
		"Its first push can take 1.5 times the interval, or longer while it is throttled.",
	clients.NotSubscribed: "This client pushes no metrics, because no subscription matched it when it last checked. " +
		"Create one with `kvorum client subscription set NAME`.",
	clients.NoTelemetry: "This client pushes no metrics. It needs a library that supports KIP-714, enable.metrics.push=true, " +
		"brokers with kvorum.telemetry.enable=true, and a subscription, which you can create with `kvorum client subscription set NAME`.",
}
