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
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
)

func listCommand(flags *connect.BrokerFlags) *cobra.Command {
	var selection clients.Selection
	var out output.Printer
	var order string
	var total bool
	orders := make([]string, len(clients.Orders))
	for i, o := range clients.Orders {
		orders[i] = string(o)
	}
	cmd := &cobra.Command{
		Use: "list", Short: "List connected clients with their latency, errors and throttling", Args: cobra.NoArgs,
		Long: "List the connected clients, as the brokers measure them. Clients need not push metrics to be listed.\n\n" +
			"The figures cover the " + recentPeriod + " of the connections that are open. Latency excludes the wait\n" +
			"of a long poll. ERRORS counts the responses with an error code, also for a single partition.\n\n" +
			"A filter that ends with * matches a prefix. The command exits with status 2 if the clients of a\n" +
			"broker are missing from the result.",
		Example: "  kvorum client list\n  kvorum client list --sort errors\n  kvorum client list --sort latency --principal User:orders\n" +
			"  kvorum client list --software apache-kafka-java --software-version '2.*' -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !slices.Contains(orders, order) {
				return exit.UsageError(fmt.Sprintf("invalid --sort %q: must be one of %s", order, strings.Join(orders, ", ")))
			}
			checkFilterSyntax(cmd, selection.Filter)
			if err := checkSelection(&selection); err != nil {
				return err
			}
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				report, err := clients.List(ctx, c, selection)
				if err != nil {
					return err
				}
				clients.Sort(report.Clients, clients.Order(order), total)
				if err := out.PrintOr(cmd, noneFound(report), report, listTable(report.Clients, total, time.Now())); err != nil {
					return err
				}
				if out.IsTable() {
					listNotes(cmd, report, total)
				}
				return incomplete(report)
			})
		},
	}
	cmd.Flags().StringVar(&selection.ClientID, "client", "", "only clients with this client ID (client.id)")
	addSelectionFlags(cmd, &selection)
	cmd.Flags().BoolVar(&selection.Internal, "internal", false, "include the connections between the cluster's nodes")
	cmd.Flags().StringVar(&order, "sort", string(clients.ByClientID), "sort by "+strings.Join(orders, ", "))
	cli.Must(cmd.RegisterFlagCompletionFunc("sort", cobra.FixedCompletions(orders, cobra.ShellCompDirectiveNoFileComp)))
	cmd.Flags().BoolVar(&total, "since-connected", false, "show and sort by the figures since each connection was opened")
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

func listTable(all []clients.Client, total bool, now time.Time) [][]string {
	rows := [][]string{slices.Concat([]string{"CLIENT", "PRINCIPAL", "HOST", "SOFTWARE", "VERSION", "CONNECTIONS"}, activityHeader, []string{"LAST PUSH"})}
	for i := range all {
		c := &all[i]
		activity := c.Recent
		if total {
			activity = c.Total
		}
		identity := []string{
			abbreviate(c.ClientID), abbreviate(principal(c.Identity)), c.Host, abbreviate(c.Software), abbreviate(c.SoftwareVersion), strconv.Itoa(c.Connections),
		}
		rows = append(rows, slices.Concat(identity, activityCells(activity), []string{ago(c.LastPushAt, now)}))
	}
	return rows
}

func listNotes(cmd *cobra.Command, report *clients.Report, total bool) {
	switch {
	case len(report.Clients) == 0:
	case total:
		note(cmd, "Figures cover each open connection since it was opened.")
	default:
		note(cmd, "Figures cover the %s of the open connections.", recentPeriod)
	}
	if n := report.InternalConnections; n > 0 {
		note(cmd, "Not shown: %s between nodes (use --internal).", output.Count(n, "connection"))
	}
}

// noneFound returns the text for a report without clients.
func noneFound(report *clients.Report) string {
	if !report.Complete {
		return "the brokers that responded reported no matching clients"
	}
	return "no matching clients found"
}
