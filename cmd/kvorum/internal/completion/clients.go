package completion

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/clients"
)

var (
	clientIDs      = ofClients(func(id clients.Identity) string { return id.ClientID })
	clientSoftware = ofClients(func(id clients.Identity) string { return id.Software })
)

// ofClients returns the values that a field has among the connected clients.
func ofClients(field func(clients.Identity) string) candidates {
	return func(ctx context.Context, cmd *cobra.Command) ([]string, error) {
		return queryCluster(ctx, cmd, func(c *admin.Cluster) ([]string, error) {
			report, err := clients.List(ctx, c, clients.Selection{})
			if err != nil {
				return nil, err
			}
			var found []string
			for i := range report.Clients {
				if value := field(report.Clients[i].Identity); value != "" {
					found = append(found, value)
				}
			}
			slices.Sort(found)
			return slices.Compact(found), nil
		})
	}
}

func subscriptionNames(ctx context.Context, cmd *cobra.Command) ([]string, error) {
	return queryCluster(ctx, cmd, func(c *admin.Cluster) ([]string, error) {
		all, err := clients.Subscriptions(ctx, c)
		found := make([]string, len(all))
		for i, s := range all {
			found[i] = s.Name
		}
		return found, err
	})
}
