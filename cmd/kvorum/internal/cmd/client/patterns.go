package client

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/clients"
	"kvorum/cmd/kvorum/internal/patterns"
)

// checkFilterSyntax warns about filters that appear to be more than a prefix.
func checkFilterSyntax(cmd *cobra.Command, f clients.Filter) {
	patterns.Check(cmd, "filter", patterns.Prefix, f.ClientID, f.Principal, f.Host, f.Software, f.SoftwareVersion)
}

// listedSelectors has the selectors whose values a list of clients includes.
var listedSelectors = map[string]func(clients.Client) string{
	"client_id":               func(c clients.Client) string { return c.ClientID },
	"client_software_name":    func(c clients.Client) string { return c.Software },
	"client_software_version": func(c clients.Client) string { return c.SoftwareVersion },
	"client_source_address":   func(c clients.Client) string { return c.Host },
}

// reportPatterns reports what the conditions of a subscription select among the connected clients.
func reportPatterns(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, s clients.Subscription) {
	connected := func(ctx context.Context) ([]clients.Client, error) {
		report, err := clients.List(ctx, c, clients.Selection{})
		if err != nil {
			return nil, err
		}
		return report.Clients, incomplete(report)
	}
	for _, condition := range s.Match {
		selector, text, _ := strings.Cut(condition, "=")
		in := patterns.Input{Name: "--match " + selector, Syntax: patterns.Regex}
		if value := listedSelectors[selector]; value != nil {
			in.Among = patterns.Fetch(ctx, "connected client", connected, value)
		}
		in.Report(cmd, strings.TrimSpace(text))
	}
	patterns.Check(cmd, "--metrics prefix", patterns.Literal, s.Metrics...)
}
