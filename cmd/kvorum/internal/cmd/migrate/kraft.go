package migrate

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin/migrate"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/plural"
	"kvorum/migration/kraft"
	"kvorum/protocol"
)

const migrateKRaftLong = "Migrate a cluster between Apache Kafka's KRaft controllers and kvorum controllers.\n\n" +
	"An import (`kvorum storage format --import`) moves the metadata to kvorum controllers, and an export\n" +
	"(`kvorum metadata export`) moves it back. All controllers are stopped during either step, while the\n" +
	"brokers keep serving clients. The plan and verify commands change nothing."

func kRaftCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "kraft", Short: "Migrate between Apache Kafka's KRaft controllers and kvorum controllers",
		Long: migrateKRaftLong, Args: cobra.NoArgs, RunE: cli.NeedSubcommand}
	cmd.AddCommand(kRaftPlanCommand(), kRaftVerifyCommand())
	return cmd
}

// setKRaftControllers sets the controller addresses and security settings of k from w.
func setKRaftControllers(k *migrate.KRaft, w connect.Routes) {
	if k.Timeout = w.Controllers.Timeout; w.Controllers.ThroughBrokers {
		k.ThroughBrokers, k.ControllerSecurity = &w.Controllers, w.Controllers.ControllerSecurity
		return
	}
	k.Controllers, k.ControllerSecurity = strings.Join(w.Controllers.Brokers, ","), w.Controllers.Security
}

func kRaftPlanCommand() *cobra.Command {
	var k migrate.KRaft
	var from connect.ControllerFlags
	var controllerConfig string
	var out output.Printer
	var check, toBrokers bool
	var allow []string
	cmd := &cobra.Command{
		Use: "plan", Short: "Show what a migration to kvorum controllers imports, what blocks it, and the config changes to make", Args: cobra.NoArgs,
		Long: "Show the plan for migrating from Apache Kafka's KRaft controllers to kvorum controllers. The command\n" +
			"fetches the metadata from the running controllers and queries the brokers, and changes nothing.\n\n" +
			"By default it exits with status 0 even if it finds problems. With --check, it exits with status 2 if\n" +
			"it finds a blocking problem whose check is not listed in --allow. Add --to-kvorum-brokers to include\n" +
			"problems that affect only kvorum brokers.\n\n" +
			"In a secured cluster, authenticate as a super user. --command-config applies to brokers and\n" +
			"controllers. Use --controller-config if the controllers need different credentials. A profile can\n" +
			"store both files.",
		Example: "  kvorum migrate kraft plan --bootstrap-controller c1:9093,c2:9093,c3:9093\n" +
			"  kvorum migrate kraft plan --bootstrap-controller c1:9093 --check --to-kvorum-brokers -o json\n" +
			"  kvorum migrate kraft plan --bootstrap-controller c1:9093 --command-config client.properties --controller-config controller.properties",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if controllerConfig == "" && cmd.Flags().Changed("controller-config") {
				return exit.UsageError("--controller-config must not be empty")
			}
			w, err := from.RoutesFor(cmd, protocol.KeyReadMetadataLog, controllerConfig)
			if err != nil {
				return err
			}
			setKRaftControllers(&k, w)
			if k.Security, err = w.BrokerSecurity(); err != nil {
				return err
			}
			stop := showWork(cmd, "reading the metadata and querying the brokers")
			p, err := k.Plan(cmd.Context())
			stop()
			if err != nil {
				return err
			}
			if err := printKRaftPlan(cmd, &out, p); err != nil || !check {
				return err
			}
			if stops := p.Stops(toBrokers, allow); len(stops) > 0 {
				return blockedError(stops)
			}
			return nil
		},
	}
	from.AddAddresses(cmd, 10*time.Second)
	cmd.Flags().StringVar(&controllerConfig, "controller-config", "", "client properties file for the controllers only (default: --command-config)")
	cmd.Flags().StringVar(&k.Bootstrap, "bootstrap-server", "", "comma-separated brokers to query, as HOST:PORT (default: the brokers registered in the metadata)")
	cmd.Flags().BoolVar(&check, "check", false, "exit with status 2 if a problem blocks the migration")
	cmd.Flags().BoolVar(&toBrokers, "to-kvorum-brokers", false, "with --check, also fail on features that kvorum brokers do not support")
	cmd.Flags().StringSliceVar(&allow, "allow", nil, "with --check, comma-separated names of checks to ignore")
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

func printKRaftPlan(cmd *cobra.Command, out *output.Printer, p *kraft.Plan) error {
	if !out.IsTable() {
		return out.Print(cmd, p, nil)
	}
	w := cmd.OutOrStdout()
	output.Fprintf(w, "cluster %s, metadata.version %s, kraft.version %d, metadata up to offset %d\n\n",
		output.OrDash(p.ClusterID), p.MetadataVersion, p.KRaftVersion, p.Offset)
	rows := [][]string{{"NODE", "ROLE", "ADDRESS", "KAFKA", "LOG DIRS", "REPLICAS", "FENCED"}}
	for _, c := range p.Controllers {
		rows = append(rows, []string{fmt.Sprint(c.ID), "controller", output.OrDash(c.Address), "-", "-", "-", "-"})
	}
	for _, b := range p.Brokers {
		rows = append(rows, []string{fmt.Sprint(b.ID), "broker", output.OrDash(b.Address), output.OrDash(b.Version), strconv.Itoa(b.LogDirs),
			strconv.Itoa(b.Replicas), yesNo(b.Fenced)})
	}
	if err := out.Print(cmd, nil, rows); err != nil {
		return err
	}
	c := p.Counts
	output.Fprintf(w,
		"\nto import: %s, %s, %s (%s), %s, %s, %s, %s\n%s\n\n",
		plural.Count(c.Topics, "topic"), plural.Count(c.Partitions, "partition"), plural.Count(c.Configs, "config"), plural.Count(c.Passwords, "password"),
		plural.Count(c.Users, "SCRAM credential"), plural.Count(c.Quotas, "quota"), plural.Count(c.ACLs, "ACL"),
		plural.Count(c.Tokens, "delegation token"), p.Estimate)
	printFindings(cmd, p.Findings)
	printSteps(w, p.Steps)
	return nil
}

func kRaftVerifyCommand() *cobra.Command {
	var k migrate.KRaft
	var from connect.ControllerFlags
	var out output.Printer
	var planFile string
	var allow []string
	cmd := &cobra.Command{
		Use: "verify PATH", Short: "Compare the metadata of the old controllers with the running controllers", Args: cobra.ExactArgs(1),
		Long: "Compare the latest metadata in PATH with the metadata of the running controllers, item by item. PATH\n" +
			"is the log directory of a stopped controller, or a .checkpoint file. Either side can be Apache Kafka\n" +
			"or kvorum. The command changes nothing. Secrets are compared but not shown.\n\n" +
			"A leader or ISR may differ only if the partition epoch has increased. Administrative changes\n" +
			"since the migration count as differences, so run this command before you make any.\n\n" +
			"It also compares each controller's configs, such as default.replication.factor, with the old\n" +
			"controllers' configs in --plan. To compare only the metadata, pass --allow settings instead.\n\n" +
			"Exits with status 2 if an item is missing, added or different, or if an epoch or ID has decreased.",
		Example: "  kvorum migrate kraft verify /old/controller-1 --plan plan.json --bootstrap-controller c1:9093,c2:9093,c3:9093\n" +
			"  kvorum migrate kraft verify /old/controller-1 --allow settings --bootstrap-controller c1:9093 --command-config controller.properties",
		RunE: func(cmd *cobra.Command, args []string) error {
			w, err := from.RoutesFor(cmd, protocol.KeyReadMetadataLog, "")
			if err != nil {
				return err
			}
			setKRaftControllers(&k, w)
			var plan *kraft.Plan
			if cmd.Flags().Changed("plan") {
				if plan, err = readKRaftPlan(planFile); err != nil {
					return err
				}
				k.Bootstrap = w.Bootstrap
				if k.Security, err = w.BrokerSecurity(); err != nil {
					return err
				}
			}
			stop := showWork(cmd, "reading both sides")
			c, err := k.Verify(cmd.Context(), args[0])
			if err == nil {
				c.Settings, err = verifyKRaftSettings(cmd.Context(), &k, plan, c.BeforeEnd.Offset)
			}
			stop()
			if err != nil {
				return err
			}
			if err := printKRaftComparison(cmd, &out, c); err != nil {
				return err
			}
			if len(c.Differences) > 0 {
				return exit.UnhealthyError(fmt.Sprintf("%d of %d items differ", len(c.Differences), c.Items))
			}
			return settingsError(c.Settings, allow)
		},
	}
	cmd.Flags().StringVar(&planFile, "plan", "", "file with the output of kvorum migrate kraft plan -o json from before the migration")
	cmd.Flags().StringSliceVar(&allow, "allow", nil, allowSettingsUsage)
	from.Add(cmd, 10*time.Second)
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

func printKRaftComparison(cmd *cobra.Command, out *output.Printer, c *kraft.Comparison) error {
	if !out.IsTable() {
		return out.Print(cmd, c, nil)
	}
	w := cmd.OutOrStdout()
	output.Fprintf(w, "%d items compared (before: offset %d, epoch %d; now: offset %d, epoch %d)\n",
		c.Items, c.BeforeEnd.Offset, c.BeforeEnd.Epoch, c.NowEnd.Offset, c.NowEnd.Epoch)
	for _, d := range c.Differences {
		output.Fprintf(w, "\n%-9s %s\n", d.Kind, d.Path)
		for _, side := range [][2]string{{"before", d.Before}, {"now", d.Now}} {
			if side[1] != "" {
				output.Fprintf(w, "          %-6s  %s\n", side[0], side[1])
			}
		}
	}
	if len(c.Differences) == 0 {
		output.Fprintln(w, "no items are missing or different")
	}
	printSettings(cmd, c.Settings)
	return nil
}

// showWork prints a progress line to stderr every two seconds until stop is called.
func showWork(cmd *cobra.Command, what string) (stop func()) {
	start := time.Now()
	ended, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		everyTwoSeconds(ended, func() {
			output.Fprintf(cmd.ErrOrStderr(), "%s (%v elapsed)\n", what, time.Since(start).Round(time.Second))
		})
	}()
	return func() {
		close(ended)
		<-done
	}
}
