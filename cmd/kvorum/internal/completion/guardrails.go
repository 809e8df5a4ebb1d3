package completion

import (
	"context"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/guardrails"
	"kvorum/metadatalog/guardrail"
)

func guardrailNames(ctx context.Context, cmd *cobra.Command) ([]string, error) {
	return queryCluster(ctx, cmd, func(c *admin.Cluster) (names []string, _ error) {
		d, err := guardrails.Describe(ctx, c, guardrail.Query{})
		if err != nil {
			return nil, err
		}
		for _, r := range d.Rules {
			names = append(names, r.Name)
		}
		return names, nil
	})
}
