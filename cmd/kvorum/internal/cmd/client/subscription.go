package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/clients"
	"kvorum/admin/failure"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/config"
)

// selectors lists the client attributes that a subscription can match.
var selectors = config.ClientMatchSelectors()

// The range of interval.ms.
const (
	minInterval = 100 * time.Millisecond
	maxInterval = time.Hour
)

func subscriptionCommand(flags *connect.BrokerFlags) *cobra.Command {
	cmd := &cobra.Command{
		Use: "subscription", Short: "Manage client metrics subscriptions", Args: cobra.NoArgs, RunE: cli.NeedSubcommand,
		Long: "Manage client metrics subscriptions (KIP-714). A subscription asks the matching clients to push\n" +
			"metrics to the brokers. These commands also work with Apache Kafka 3.7 and later.",
	}
	cmd.AddCommand(listSubscriptionsCommand(flags), setSubscriptionCommand(flags), deleteSubscriptionCommand(flags))
	return cmd
}

func listSubscriptionsCommand(flags *connect.BrokerFlags) *cobra.Command {
	var out output.Printer
	cmd := &cobra.Command{
		Use: "list [SUBSCRIPTION]...", Short: "List client metrics subscriptions",
		Example: "  kvorum client subscription list\n  kvorum client subscription list -o json",
		RunE: func(cmd *cobra.Command, names []string) error {
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				all, err := clients.Subscriptions(ctx, c)
				if err == nil {
					all, err = cli.SelectNamed("subscription", all, names, func(s clients.Subscription) string { return s.Name })
				}
				if err != nil {
					return err
				}
				warnOfJavaPatterns(cmd, all...)
				return out.PrintOr(cmd, "no subscriptions found: create one with `kvorum client subscription set NAME`", all, subscriptionTable(all...))
			})
		},
	}
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

func subscriptionTable(all ...clients.Subscription) [][]string {
	rows := [][]string{{"SUBSCRIPTION", "METRICS", "INTERVAL", "MATCH"}}
	for _, s := range all {
		match := "(all clients)"
		if len(s.Match) > 0 {
			match = strings.Join(s.Match, ",")
		}
		rows = append(rows, []string{s.Name, output.OrDash(strings.Join(s.Metrics, ",")), interval(s.IntervalMs), match})
	}
	return rows
}

func interval(ms int64) string { return (time.Duration(ms) * time.Millisecond).String() }

// subscriptionFlags holds the flags of `subscription set`.
type subscriptionFlags struct {
	metrics, match []string
	interval       time.Duration
}

func (f *subscriptionFlags) check() error {
	if f.interval < minInterval || f.interval > maxInterval {
		return exit.UsageError(fmt.Sprintf("invalid --interval %v: must be between 100ms and 1h", f.interval))
	}
	used := map[string]bool{}
	for _, condition := range f.match {
		selector, _, ok := strings.Cut(condition, "=")
		switch {
		case condition == "":
		case !ok || !slices.Contains(selectors, selector):
			return exit.UsageError(fmt.Sprintf("invalid --match %q: use SELECTOR=REGEX, with one of the selectors %s", condition, strings.Join(selectors, ", ")))
		case used[selector]: // Brokers would ignore all conditions on the selector except the last one.
			return exit.UsageError(fmt.Sprintf("--match %s is given twice: combine the regular expressions with |", selector))
		}
		used[selector] = true
	}
	return nil
}

// warnOfJavaPatterns warns about regular expressions that controllers accept, but that only Apache Kafka's brokers can evaluate.
func warnOfJavaPatterns(cmd *cobra.Command, all ...clients.Subscription) {
	for _, s := range all {
		if _, err := config.ParseClientSubscription(map[string]string{"match": strings.Join(s.Match, ",")}); err != nil {
			note(cmd, "warning: subscription %s matches no client on kvorum brokers: %v", s.Name, err)
		}
	}
}

// apply returns the named subscription after the change. An existing subscription keeps the values whose flags were not given.
func (f *subscriptionFlags) apply(name string, existing []clients.Subscription, given func(flag string) bool) clients.Subscription {
	nonEmpty := func(list []string) []string {
		return slices.DeleteFunc(append([]string{}, list...), func(s string) bool { return s == "" })
	}
	s := clients.Subscription{Name: name, Metrics: nonEmpty(f.metrics), IntervalMs: f.interval.Milliseconds(), Match: nonEmpty(f.match)}
	i := slices.IndexFunc(existing, func(old clients.Subscription) bool { return old.Name == name })
	if i < 0 {
		return s
	}
	if !given("metrics") {
		s.Metrics = existing[i].Metrics
	}
	if !given("interval") {
		s.IntervalMs = existing[i].IntervalMs
	}
	if !given("match") {
		s.Match = existing[i].Match
	}
	return s
}

func setSubscriptionCommand(flags *connect.BrokerFlags) *cobra.Command {
	var f subscriptionFlags
	var dryRun bool
	cmd := &cobra.Command{
		Use: "set SUBSCRIPTION", Short: "Create or change a client metrics subscription", Args: cobra.ExactArgs(1),
		Long: "Create or change a client metrics subscription. By default, a new subscription asks all clients for\n" +
			"their standard metrics. An existing subscription keeps the values that are not specified.\n\n" +
			"A running client applies the change when it next contacts a broker for telemetry, which it does at\n" +
			"least every 5 minutes.\n\n" +
			"A client must meet all conditions of --match, and a regular expression must match the whole value.\n" +
			"--match '' removes the conditions. The selectors are:\n\n  " + strings.Join(selectors, "\n  "),
		Example: "  kvorum client subscription set all\n  kvorum client subscription set orders --match 'client_id=orders-.*' --interval 10s\n" +
			"  kvorum client subscription set producers --metrics org.apache.kafka.producer. --dry-run",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := f.check(); err != nil {
				return err
			}
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				existing, err := clients.Subscriptions(ctx, c)
				if err != nil {
					return err
				}
				s := f.apply(args[0], existing, cmd.Flags().Changed)
				reportPatterns(ctx, cmd, c, s)
				if err := clients.SetSubscription(ctx, c, s, dryRun); err != nil {
					return err
				}
				warnOfJavaPatterns(cmd, s)
				if s.IntervalMs > clients.DefaultIntervalMs {
					note(cmd, "warning: clients push at least every 5 minutes, so the interval of %s has no effect", interval(s.IntervalMs))
				}
				if err := output.ReportResult(cmd, dryRun, "set", "set", args); err != nil {
					return err
				}
				if output.Structured(cmd) {
					output.RecordDetails(cmd, s)
					return nil
				}
				return output.WriteTable(cmd.OutOrStdout(), subscriptionTable(s))
			})
		},
	}
	cmd.Flags().StringSliceVar(&f.metrics, "metrics", []string{clients.StandardMetrics}, "comma-separated prefixes of metric names, or * for all metrics")
	cmd.Flags().DurationVar(&f.interval, "interval", clients.DefaultIntervalMs*time.Millisecond, "push interval, from 100ms to 1h")
	cmd.Flags().StringArrayVar(&f.match, "match", nil, "only clients that meet this SELECTOR=REGEX condition (repeatable)")
	cli.Must(cmd.RegisterFlagCompletionFunc("match", completeSelectors))
	cli.AddDryRun(cmd, &dryRun)
	output.AddResults(cmd)
	return cmd
}

func completeSelectors(*cobra.Command, []string, string) ([]cobra.Completion, cobra.ShellCompDirective) {
	found := make([]cobra.Completion, len(selectors))
	for i, selector := range selectors {
		found[i] = selector + "="
	}
	return found, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
}

func deleteSubscriptionCommand(flags *connect.BrokerFlags) *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use: "delete SUBSCRIPTION...", Short: "Delete client metrics subscriptions", Args: cobra.MinimumNArgs(1),
		Example: "  kvorum client subscription delete orders\n  kvorum client subscription delete orders producers --dry-run",
		RunE: func(cmd *cobra.Command, names []string) error {
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				existing, err := clients.Subscriptions(ctx, c)
				if err != nil {
					return err
				}
				failed := failure.Failures{}
				for _, name := range names {
					if !slices.ContainsFunc(existing, func(s clients.Subscription) bool { return s.Name == name }) {
						failed[name] = errors.New("subscription not found: list the subscriptions with `kvorum client subscription list`")
					} else if err := clients.DeleteSubscription(ctx, c, name, dryRun); err != nil {
						failed[name] = err
					}
				}
				return output.ReportEach(cmd, dryRun, "delete", "deleted", names, failed.Err())
			})
		},
	}
	cli.AddDryRun(cmd, &dryRun)
	output.AddResults(cmd)
	return cmd
}
