package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/cluster"
	"kvorum/cmd/kvorum/internal/configs"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/config"
)

// describeConfigs returns the configs with the given keys, or all configs if there are no keys. The cluster has only the configs that were set
// dynamically for all brokers, so the value of any other key comes from the first broker, with a warning if brokers differ.
func describeConfigs(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, broker int32, keys []string) ([]cluster.BrokerConfig, error) {
	all, err := cluster.BrokerConfigs(ctx, c, broker)
	if err != nil {
		return nil, err
	}
	if broker >= 0 || len(keys) == 0 {
		return configs.Select(all, keys, config.ScopeNode, "broker")
	}
	brokers, err := cluster.Brokers(ctx, c)
	if err != nil {
		return nil, err
	}
	differing, responded := map[string][]string{}, false
	for _, b := range brokers {
		if !b.Answers() {
			output.Fprintf(cmd.ErrOrStderr(), "warning: broker %d is not responding, and may have other values\n", b.ID)
			continue
		}
		own, err := cluster.BrokerConfigs(ctx, c, b.ID)
		if err != nil {
			return nil, err
		}
		responded = true
		for _, f := range slices.DeleteFunc(own, func(f cluster.BrokerConfig) bool { return !slices.Contains(keys, f.Key) }) {
			if i := slices.IndexFunc(all, func(shown cluster.BrokerConfig) bool { return shown.Key == f.Key }); i < 0 {
				all = append(all, f)
			} else if all[i].Value != f.Value {
				differing[f.Key] = append(differing[f.Key], fmt.Sprint(b.ID))
			}
		}
	}
	if !responded {
		return nil, errors.New("cannot describe the configs because no broker is responding: check `kvorum cluster brokers`")
	}
	for _, key := range keys {
		if ids := differing[key]; len(ids) > 0 {
			output.Fprintf(cmd.ErrOrStderr(), "warning: %s has another value on %s (%s): show it with --broker ID\n",
				key, output.Count(len(ids), "broker"), output.AbbreviateList(ids))
		}
	}
	return configs.Select(all, keys, config.ScopeNode, "broker")
}
