package configs

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"kvorum/admin/cluster"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/config"
)

// SourceHelp explains the SOURCE column for the configs that a topic or a group inherits.
const SourceHelp = "  DYNAMIC_BROKER_CONFIG          Set for one broker with `kvorum cluster config set --broker`.\n" +
	"  DYNAMIC_DEFAULT_BROKER_CONFIG  Set for all brokers with `kvorum cluster config set`.\n" +
	"  STATIC_BROKER_CONFIG           Set in the broker's server.properties.\n" +
	"  DEFAULT_CONFIG                 The built-in default."

// Select returns the configs with the given keys, or all configs if there are no keys. kind is the kind of resource, such as "topic".
func Select(all []cluster.BrokerConfig, keys []string, scope config.Scope, kind string) ([]cluster.BrokerConfig, error) {
	if len(keys) == 0 {
		return all, nil
	}
	var selected []cluster.BrokerConfig
	for _, key := range keys {
		i := slices.IndexFunc(all, func(f cluster.BrokerConfig) bool { return f.Key == key })
		if _, known := config.Lookup(scope, key); i < 0 && known {
			return nil, fmt.Errorf("the cluster reports no value for the %s config %s, because it is not set or the brokers do not support it", kind, key)
		}
		if i < 0 {
			return nil, unknownConfigError(scope, kind, key, "")
		}
		selected = append(selected, all[i])
	}
	return selected, nil
}

// PrintEffective prints configs with the source of each value.
func PrintEffective(cmd *cobra.Command, out *output.Printer, configs []cluster.BrokerConfig) error {
	rows := [][]string{{"KEY", "VALUE", "SOURCE"}}
	for _, f := range configs {
		rows = append(rows, []string{f.Key, DisplayValue(f), f.Source})
	}
	return out.Print(cmd, configs, rows)
}

// DisplayValue returns the value of a config for a table cell.
func DisplayValue(f cluster.BrokerConfig) string {
	if f.Sensitive {
		return "(hidden)"
	}
	return output.OrDash(f.Value)
}
