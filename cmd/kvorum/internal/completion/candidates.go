package completion

import (
	"context"
	"maps"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/cluster"
	"kvorum/admin/groups"
	"kvorum/admin/topics"
	"kvorum/admin/transactions"
	"kvorum/cmd/kvorum/internal/env"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/cmd/kvorum/internal/profiles"
	"kvorum/config"
)

func topicNames(ctx context.Context, cmd *cobra.Command) ([]string, error) {
	return queryCluster(ctx, cmd, func(c *admin.Cluster) ([]string, error) {
		topics, err := listTopics(ctx, c)
		found := make([]string, len(topics))
		for i, t := range topics {
			found[i] = t.Name
		}
		return found, err
	})
}

func listTopics(ctx context.Context, c *admin.Cluster) ([]topics.Topic, error) {
	return topics.List(ctx, c, false)
}

func partitionNames(ctx context.Context, cmd *cobra.Command) ([]string, error) {
	return queryCluster(ctx, cmd, func(c *admin.Cluster) ([]string, error) {
		topics, err := listTopics(ctx, c)
		var found []string
		for _, t := range topics {
			for _, p := range t.Partitions {
				found = append(found, output.PartitionName(t.Name, p.ID)+"=")
			}
		}
		return found, err
	})
}

// givenPartitions returns the partition numbers of the topics on the command line.
func givenPartitions(ctx context.Context, cmd *cobra.Command) ([]string, error) {
	given := slices.Clone(cmd.Flags().Args())
	if topic, err := cmd.Flags().GetString("topic"); err == nil { // used by the compat tools
		given = append(given, topic)
	}
	return queryCluster(ctx, cmd, func(c *admin.Cluster) ([]string, error) {
		topics, err := listTopics(ctx, c)
		maxPartitions := 0
		for _, t := range topics {
			if slices.Contains(given, t.Name) {
				maxPartitions = max(maxPartitions, len(t.Partitions))
			}
		}
		found := make([]string, maxPartitions)
		for i := range found {
			found[i] = strconv.Itoa(i)
		}
		return found, err
	})
}

func groupNames(ctx context.Context, cmd *cobra.Command) ([]string, error) {
	return queryCluster(ctx, cmd, func(c *admin.Cluster) ([]string, error) {
		groups, err := groups.List(ctx, c)
		found := make([]string, len(groups))
		for i, g := range groups {
			found[i] = g.Name
		}
		return found, err
	})
}

func transactionalIDs(ctx context.Context, cmd *cobra.Command) ([]string, error) {
	return queryCluster(ctx, cmd, func(c *admin.Cluster) ([]string, error) {
		listed, err := transactions.List(ctx, c)
		found := make([]string, len(listed))
		for i, t := range listed {
			found[i] = t.ID
		}
		return found, err
	})
}

func brokerIDs(ctx context.Context, cmd *cobra.Command) ([]string, error) {
	return queryCluster(ctx, cmd, func(c *admin.Cluster) ([]string, error) {
		brokers, err := cluster.Brokers(ctx, c)
		found := make([]string, len(brokers))
		for i, b := range brokers {
			found[i] = strconv.Itoa(int(b.ID))
		}
		return found, err
	})
}

func profileNames(_ context.Context, cmd *cobra.Command) ([]string, error) {
	all, err := profiles.Read(env.Of(cmd))
	if err != nil {
		return nil, err
	}
	return slices.Sorted(maps.Keys(all.Profiles)), nil
}

func topicKeys(after string) candidates { return configKeys(config.ScopeTopic, after) }

func brokerKeys(after string) candidates {
	return configKeys(config.ScopeBroker|config.ScopeCluster, after)
}

func configKeys(scope config.Scope, after string) candidates {
	var found []string
	for _, k := range config.Keys(scope) {
		found = append(found, k.Name+after)
	}
	slices.Sort(found)
	return fixedNames(found...)
}

func fixedNames(all ...string) candidates {
	return func(context.Context, *cobra.Command) ([]string, error) { return all, nil }
}
