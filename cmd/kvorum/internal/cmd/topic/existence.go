package topic

import (
	"context"
	"errors"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin"
	"kvorum/admin/topics"
	"kvorum/cmd/kvorum/internal/output"
)

func addIfExists(cmd *cobra.Command, ifExists *bool) {
	cmd.Flags().BoolVar(ifExists, "if-exists", false, "skip topics that do not exist instead of failing")
}

// skipMissing implements --if-exists. It returns the names of the topics that exist, and reports the others as skipped. As in kafka-topics.sh, a
// topic that the principal may not describe counts as missing.
func skipMissing(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, names []string, ifExists bool) ([]string, error) {
	if !ifExists {
		return names, nil
	}
	topics, err := topics.List(ctx, c, true)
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

// lookUp returns the partitions of the topics, and Failures for the others. Unlike Topics.Describe, it does not require DESCRIBE_CONFIGS.
func lookUp(ctx context.Context, c *admin.Cluster, names []string) ([]topics.Topic, error) {
	parsed, err := topics.ParseNames(names, false)
	if err != nil {
		return nil, err
	}
	return topics.Find(ctx, c, parsed)
}

// describeAllowed is like Topics.Describe. If the principal may not describe the configs, it returns the topics without them, together with an error.
func describeAllowed(ctx context.Context, c *admin.Cluster, names []string) ([]topics.Topic, error) {
	topics, err := topics.Describe(ctx, c, names)
	if len(topics) > 0 || !errors.Is(err, kerr.TopicAuthorizationFailed) {
		return topics, err
	}
	topics, failed := lookUp(ctx, c, names)
	if len(topics) == 0 {
		return nil, err
	}
	return topics, errors.Join(failed, errors.New("the config overrides are not shown, because the principal needs DESCRIBE_CONFIGS on each topic"))
}
