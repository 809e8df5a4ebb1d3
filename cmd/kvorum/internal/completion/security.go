package completion

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/security"
)

// This file provides shell completion for users, principals, resources and delegation tokens.

func userNames(ctx context.Context, cmd *cobra.Command) ([]string, error) {
	return queryCluster(ctx, cmd, func(c *admin.Cluster) ([]string, error) {
		users, err := security.Users(ctx, c)
		found := make([]string, len(users))
		for i, u := range users {
			found[i] = u.Name
		}
		return found, err
	})
}

// principalNames returns the SCRAM users and the principals that appear in ACLs.
func principalNames(ctx context.Context, cmd *cobra.Command) ([]string, error) {
	return queryCluster(ctx, cmd, func(c *admin.Cluster) ([]string, error) {
		var found []string
		entries, failed := security.ACLs(ctx, c, security.ACL{}) // fails if the cluster has no authorizer
		for _, a := range entries {
			found = append(found, a.Principal)
		}
		users, err := security.Users(ctx, c)
		for _, u := range users {
			found = append(found, "User:"+u.Name)
		}
		slices.Sort(found)
		if failed == nil {
			err = nil
		}
		return slices.Compact(found), err
	})
}

func resourceNames(ctx context.Context, cmd *cobra.Command) ([]string, error) {
	topics, err := topicNames(ctx, cmd)
	if err != nil {
		return nil, err
	}
	groups, err := groupNames(ctx, cmd)
	found := []string{"cluster"}
	for _, name := range groups {
		found = append(found, "group:"+name)
	}
	for _, name := range topics {
		found = append(found, "topic:"+name)
	}
	return found, err
}

// aclCheckArgs completes the arguments of `acl check`: first a principal, then resources.
func aclCheckArgs(ctx context.Context, cmd *cobra.Command) ([]string, error) {
	if len(cmd.Flags().Args()) == 0 {
		return principalNames(ctx, cmd)
	}
	return resourceNames(ctx, cmd)
}

func tokenIDs(ctx context.Context, cmd *cobra.Command) ([]string, error) {
	return queryCluster(ctx, cmd, func(c *admin.Cluster) ([]string, error) {
		tokens, err := security.Tokens(ctx, c)
		found := make([]string, len(tokens))
		for i, t := range tokens {
			found[i] = t.ID
		}
		return found, err
	})
}

var operationNames = fixedNames("read", "write", "create", "delete", "alter", "describe", "describe-configs", "alter-configs", "cluster-action",
	"idempotent-write", "create-tokens", "describe-tokens", "all")
