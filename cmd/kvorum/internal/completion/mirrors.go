package completion

import (
	"context"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/mirrors"
)

func mirrorNames(ctx context.Context, cmd *cobra.Command) ([]string, error) {
	return queryCluster(ctx, cmd, func(c *admin.Cluster) (names []string, _ error) {
		report, err := mirrors.Describe(ctx, c, "")
		if err != nil {
			return nil, err
		}
		for i := range report.Mirrors {
			names = append(names, report.Mirrors[i].Name)
		}
		return names, nil
	})
}
