// Package client implements `kvorum client`, which shows the connected clients and manages client metrics subscriptions.
package client

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"kvorum/admin/clients"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
)

// Command returns the `kvorum client` command.
func Command() *cobra.Command {
	var flags connect.BrokerFlags
	cmd := &cobra.Command{
		Use: "client", Short: "Show connected clients, and subscribe to their metrics", Args: cobra.NoArgs, RunE: cli.NeedSubcommand,
		Long: "Show the connected clients with their principal, software version, latency, errors and throttling,\n" +
			"and subscribe to the metrics that clients push (KIP-714).\n\n" +
			"The connections that have the same client ID, principal, host and software count as one client.",
	}
	flags.Add(cmd)
	cmd.AddCommand(listCommand(&flags), describeCommand(&flags), subscriptionCommand(&flags))
	return cmd
}

// addSelectionFlags adds the filters that list and describe share.
func addSelectionFlags(cmd *cobra.Command, s *clients.Selection) {
	flags := cmd.Flags()
	flags.StringVar(&s.Principal, "principal", "", "only clients with this principal, such as User:orders")
	flags.StringVar(&s.Host, "host", "", "only clients with this IP address")
	flags.StringVar(&s.Software, "software", "", "only clients with this software name, such as apache-kafka-java")
	flags.StringVar(&s.SoftwareVersion, "software-version", "", "only clients with this software version")
	flags.Int32SliceVar(&s.Brokers, "broker", nil, "only connections to these comma-separated brokers")
}

// checkSelection rejects a principal that cannot match any client.
func checkSelection(s *clients.Selection) error {
	if strings.HasSuffix(s.Principal, "*") {
		return nil
	}
	return cli.CheckPrincipal(s.Principal)
}

// incomplete returns an error that lists the gaps of a report, or nil if it has none. It makes the command exit with status 2 after it has printed what
// the other brokers reported.
func incomplete(report *clients.Report) error {
	if report.Complete {
		return nil
	}
	messages := make([]string, len(report.Gaps))
	for i, gap := range report.Gaps {
		messages[i] = gap.Message
	}
	return exit.UnhealthyError("the result is incomplete: " + strings.Join(messages, "; "))
}

// recentPeriod names the period of the recent figures.
var recentPeriod = fmt.Sprintf("last %.0f minutes", clients.RecentPeriod.Minutes())

// note prints a remark about a table. Remarks go to standard error, so that standard output holds only the result.
func note(cmd *cobra.Command, format string, args ...any) {
	output.Fprintln(cmd.ErrOrStderr(), output.Preformat(format, args...))
}
