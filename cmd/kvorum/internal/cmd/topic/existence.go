package topic

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/cmd/kvorum/internal/output"
)

func addIfExists(cmd *cobra.Command, ifExists *bool) {
	cmd.Flags().BoolVar(ifExists, "if-exists", false, "skip topics that do not exist instead of failing")
}

// skipMissing implements --if-exists. It returns the names of the topics that exist, and reports the others as skipped. As in kafka-topics.sh, a
// topic that the principal may not describe counts as missing.
func skipMissing(ctx context.Context, cmd *cobra.Command, t *admin.Topics, names []string, ifExists bool) ([]string, error) {
	if !ifExists {
		return names, nil
	}
	topics, err := t.List(ctx, true)
	if err != nil {
		return nil, err
	}
	exists := map[string]bool{}
	for i := range topics {
		exists[topics[i].Name] = true
	}
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		if !exists[name] {
			output.ReportSkipped(cmd, name, "does not exist")
		}
		return !exists[name]
	}), nil
}
