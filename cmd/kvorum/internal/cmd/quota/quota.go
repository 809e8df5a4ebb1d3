// Package quota implements `kvorum quota`, which manages client quotas.
package quota

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/cluster"
	"kvorum/admin/security"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/configs"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
)

// Command returns the `kvorum quota` command.
func Command() *cobra.Command {
	var flags connect.BrokerFlags
	cmd := &cobra.Command{
		Use: "quota", Short: "Manage quotas for users, client IDs and IP addresses", Args: cobra.NoArgs, RunE: cli.NeedSubcommand,
		Long: "Manage quotas for users, client IDs and IP addresses. Brokers throttle clients that exceed a quota,\n" +
			"and each broker enforces quotas independently.\n\n" +
			"If several quotas match, a quota for both the user and the client ID takes precedence, then the\n" +
			"user's quota, then the client ID's quota.",
	}
	flags.Add(cmd)
	cmd.AddCommand(setCommand(&flags), listCommand(&flags), deleteCommand(&flags))
	return cmd
}

// entityFlags holds the flags that select a quota entity.
type entityFlags struct {
	security.QuotaEntity
	defaults []string
}

func (q *entityFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&q.User, "user", "", "user name, without the User: prefix")
	flags.StringVar(&q.ClientID, "client", "", "client ID (client.id)")
	flags.StringVar(&q.IP, "ip", "", "client IP address")
	flags.StringSliceVar(&q.defaults, "default", nil, "select the default quota for user, client or ip, which applies to entities without their own quota")
}

// resolve applies --default and validates the entity.
func (q *entityFlags) resolve() error {
	fields := map[string]*string{"user": &q.User, "client": &q.ClientID, "ip": &q.IP}
	for _, name := range q.defaults {
		field := fields[name]
		switch {
		case field == nil:
			return exit.UsageError(fmt.Sprintf("invalid --default %q: must be user, client or ip", name))
		case *field != "":
			return exit.UsageError(fmt.Sprintf("--default %s and --%s %s cannot be used together", name, name, *field))
		}
		*field = security.DefaultQuota
	}
	if q.IP != "" && q.User+q.ClientID != "" {
		return exit.UsageError("an IP address quota cannot be combined with a user or client ID")
	}
	return nil
}

// requireEntity is like resolve, but requires an entity. Commands that change a quota use it.
func (q *entityFlags) requireEntity() error {
	if err := q.resolve(); err != nil {
		return err
	}
	if q.QuotaEntity == (security.QuotaEntity{}) {
		return exit.UsageError("specify a quota entity: --user, --client, --ip or --default")
	}
	return nil
}

// limits lists the quota keys and their descriptions.
var limits = []struct {
	key, of string
	rate    bool // the value is in bytes per second
}{
	{"producer_byte_rate", "produce throughput, in bytes per second", true},
	{"consumer_byte_rate", "fetch throughput, in bytes per second", true},
	{"request_percentage", "request handler time, where 100 is one full thread", false},
	{"controller_mutation_rate", "partitions created or deleted per second", false},
	{"connection_creation_rate", "new connections per second (IP addresses only)", false},
}

// LimitNames returns the quota keys, each followed by the suffix after.
func LimitNames(after string) []string {
	names := make([]string, len(limits))
	for i, l := range limits {
		names[i] = l.key + after
	}
	return names
}

func limitsHelp() string {
	var text strings.Builder
	for _, l := range limits {
		output.Fprintf(&text, "  %-25s %s\n", l.key, l.of)
	}
	return strings.TrimSuffix(text.String(), "\n")
}

// readLimits parses LIMIT=VALUE arguments. Byte rates may have a unit.
func readLimits(args []string) (map[string]float64, error) {
	values, err := cli.KeyValues(args)
	if err != nil {
		return nil, err
	}
	found := map[string]float64{}
	for key, text := range values {
		i := slices.Index(LimitNames(""), key)
		if i < 0 {
			return nil, exit.UsageError(fmt.Sprintf("unknown limit %s: must be one of %s", key, strings.Join(LimitNames(""), ", ")))
		}
		if limits[i].rate {
			var rate cli.ByteRate
			if err := rate.Set(text); err != nil {
				return nil, exit.UsageError(fmt.Sprintf("%s=%s: %v", key, text, err))
			}
			found[key] = float64(rate)
		} else if found[key], err = strconv.ParseFloat(text, 64); err != nil || !(found[key] > 0) {
			return nil, exit.UsageError(fmt.Sprintf("%s=%s: expected a positive number", key, text))
		}
	}
	return found, nil
}

func setCommand(flags *connect.BrokerFlags) *cobra.Command {
	var of entityFlags
	var dryRun bool
	cmd := &cobra.Command{
		Use: "set LIMIT=VALUE...", Short: "Set limits of a quota", Args: cobra.MinimumNArgs(1),
		Long: "Set limits of a quota. Its other limits are unchanged. The available limits are:\n\n" + limitsHelp(),
		Example: "  kvorum quota set --user orders producer_byte_rate=10MB consumer_byte_rate=20MB\n" +
			"  kvorum quota set --default user --client batch request_percentage=50\n" +
			"  kvorum quota set --ip 10.0.0.7 connection_creation_rate=5 --dry-run",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := of.requireEntity(); err != nil {
				return err
			}
			values, err := readLimits(args)
			if err != nil {
				return err
			}
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				if err := security.AlterQuota(ctx, c, of.QuotaEntity, values, nil, dryRun); err != nil {
					return err
				}
				if err := output.ReportResult(cmd, dryRun, "set "+strings.Join(args, " "), strings.Join(args, " ")+" is set", []string{of.String()}); err != nil ||
					!dryRun {
					return err
				}
				old, err := limitsOf(ctx, c, of.QuotaEntity)
				if err != nil {
					return err
				}
				return output.WriteTable(cmd.OutOrStdout(), limitTable(slices.Sorted(maps.Keys(values)), old, values))
			})
		},
	}
	of.add(cmd)
	cli.AddDryRun(cmd, &dryRun)
	output.AddResults(cmd)
	return cmd
}

func listCommand(flags *connect.BrokerFlags) *cobra.Command {
	var of entityFlags
	var out output.Printer
	cmd := &cobra.Command{
		Use: "list", Short: "List quotas", Args: cobra.NoArgs,
		Example: "  kvorum quota list\n  kvorum quota list --user orders\n  kvorum quota list --default client -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := of.resolve(); err != nil {
				return err
			}
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				quotas, err := security.Quotas(ctx, c, of.QuotaEntity)
				if err != nil {
					return err
				}
				rows := [][]string{{"USER", "CLIENT", "IP", "LIMIT", "VALUE"}}
				for _, q := range quotas {
					for _, key := range slices.Sorted(maps.Keys(q.Limits)) {
						rows = append(rows, []string{output.OrDash(q.User), output.OrDash(q.ClientID), output.OrDash(q.IP), key, output.Quota(new(q.Limits[key]))})
					}
				}
				return out.PrintOr(cmd, "no matching quotas found", quotas, rows)
			})
		},
	}
	of.add(cmd)
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

func deleteCommand(flags *connect.BrokerFlags) *cobra.Command {
	var of entityFlags
	var dryRun bool
	cmd := &cobra.Command{
		Use: "delete [LIMIT]...", Short: "Delete some or all limits of a quota",
		Example: "  kvorum quota delete --user orders\n  kvorum quota delete --default user producer_byte_rate --dry-run",
		RunE: func(cmd *cobra.Command, keys []string) error {
			if err := of.requireEntity(); err != nil {
				return err
			}
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				old, err := limitsOf(ctx, c, of.QuotaEntity)
				if err != nil {
					return err
				}
				gone, err := chosenLimits(of.QuotaEntity, old, keys)
				if err != nil {
					return err
				}
				if err := security.AlterQuota(ctx, c, of.QuotaEntity, nil, gone, dryRun); err != nil {
					return err
				}
				if err := output.ReportResult(cmd, dryRun, "remove "+strings.Join(gone, " "), strings.Join(gone, " ")+" removed",
					[]string{of.String()}); err != nil || !dryRun {
					return err
				}
				return output.WriteTable(cmd.OutOrStdout(), limitTable(gone, old, nil))
			})
		},
	}
	of.add(cmd)
	cli.AddDryRun(cmd, &dryRun)
	output.AddResults(cmd)
	return cmd
}

// limitTable returns a table of old and new limits.
func limitTable(keys []string, before, after map[string]float64) [][]string {
	changes := make([]cluster.ConfigChange, len(keys))
	text := func(limits map[string]float64, key string) *string {
		value, ok := limits[key]
		if !ok {
			return nil
		}
		return new(output.Quota(&value))
	}
	for i, key := range keys {
		changes[i] = cluster.ConfigChange{Key: key, Old: text(before, key), New: text(after, key)}
	}
	return configs.ChangeTable(changes)
}

// limitsOf returns the limits of an entity's quota, or nil if it has no quota.
func limitsOf(ctx context.Context, c *admin.Cluster, of security.QuotaEntity) (map[string]float64, error) {
	quotas, err := security.Quotas(ctx, c, of)
	if err != nil {
		return nil, err
	}
	for _, q := range quotas {
		if q.QuotaEntity == of {
			return q.Limits, nil
		}
	}
	return nil, nil
}

// chosenLimits returns keys after checking that each one is set. If keys is empty, it returns all keys that are set.
func chosenLimits(of security.QuotaEntity, existing map[string]float64, keys []string) ([]string, error) {
	for _, key := range keys {
		if _, ok := existing[key]; !ok {
			return nil, fmt.Errorf("the quota for %s has no %s limit: list the quotas with `kvorum quota list`", of, key)
		}
	}
	switch {
	case len(existing) == 0:
		return nil, fmt.Errorf("quota for %s not found: list the quotas with `kvorum quota list`", of)
	case len(keys) == 0:
		return slices.Sorted(maps.Keys(existing)), nil
	}
	return keys, nil
}
