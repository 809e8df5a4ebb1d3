// Package migrate implements `kvorum migrate`, which migrates a cluster from ZooKeeper or from Apache Kafka controllers.
package migrate

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/migrate"
	"kvorum/cmd/kvorum/internal/advice"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/configfile"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/env"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/config"
	"kvorum/internal/plural"
	"kvorum/internal/textfile"
	"kvorum/migration"
	"kvorum/migration/zk"
)

const migrateLong = "Migrate an Apache Kafka 3.9 cluster from ZooKeeper to kvorum controllers. For a cluster that already\n" +
	"uses Apache Kafka's KRaft controllers, see `kvorum migrate kraft`.\n\n" +
	"The plan and preflight commands inspect the cluster without changing it. Start the controllers and\n" +
	"restart the brokers with the configs that the plan lists, and then run the start command. Without\n" +
	"kvorum.migration.start=command, the controllers start automatically and compare no configs. The\n" +
	"status command shows the progress, and finalize or rollback ends the migration."

// Command returns the `kvorum migrate` command.
func Command() *cobra.Command {
	cmd := &cobra.Command{Use: "migrate", Short: "Migrate a cluster from ZooKeeper or from Apache Kafka's KRaft controllers",
		Long: migrateLong, Args: cobra.NoArgs, RunE: cli.NeedSubcommand}
	cmd.AddCommand(planCommand(), preflightCommand(), brokerConfigCommand(), startCommand(), statusCommand(), verifyCommand(),
		exportCommand(), resumeCommand(), finalizeCommand(), rollbackCommand(), restoreCommand(), kRaftCommand())
	return cmd
}

// migrateFlags holds the flags with which the migrate commands locate the cluster.
type migrateFlags struct {
	migrate.Migration
	tls           bool
	caFile        string
	digestFile    string
	jaasFile      string
	config        string // path of a file with the zookeeper.* configs
	secretFile    string
	commandConfig string
	nodes         connect.ControllerFlags // -b, --profile and -X
	// rejectFinalized makes connect return errFinalized if the controllers report a finalized migration.
	rejectFinalized bool
}

// add adds the flags for connecting to ZooKeeper, the brokers and the controllers.
func (f *migrateFlags) add(cmd *cobra.Command) {
	f.addZooKeeper(cmd)
	f.addBrokers(cmd)
	f.addAuthFlags(cmd)
	cmd.Flags().StringVar(&f.Controllers, "bootstrap-controller", "", "comma-separated addresses (HOST:PORT) of the new controllers, if they are already running")
}

// addBrokers adds the flag that selects the brokers to query.
func (f *migrateFlags) addBrokers(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.Bootstrap, "bootstrap-server", "", "comma-separated brokers to query, as HOST:PORT (default: the brokers registered in ZooKeeper)")
}

// addAuthFlags adds the flags that select the cluster and the credentials for its nodes.
func (f *migrateFlags) addAuthFlags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.commandConfig, "command-config", "", commandConfigOfNodes)
	cmd.Flags().StringVarP(&f.nodes.Brokers, "brokers", "b", "",
		"find ZooKeeper and reach the controllers through these comma-separated brokers, as HOST:PORT (default: from the profile)")
	f.nodes.AddProfile(cmd.Flags())
}

const commandConfigOfNodes = "client properties file (security.protocol, ssl.*, sasl.*), for nodes that require TLS or SASL"

func (f *migrateFlags) addZooKeeper(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.ZooKeeper, "zookeeper", "",
		"the brokers' zookeeper.connect, including the chroot: HOST:PORT,HOST:PORT/CHROOT (default: from --zookeeper-config, or "+defaultZooKeeper+")")
	f.addConnection(cmd)
	flags.StringVar(&f.secretFile, "password-encoder-secret-file", "", "file containing the brokers' password.encoder.secret, if set")
	flags.DurationVar(&f.Timeout, "timeout", 10*time.Second, "timeout for ZooKeeper and for each broker request")
}

const defaultZooKeeper = "127.0.0.1:2181"

// addConnection adds the flags for ZooKeeper's TLS and authentication settings.
func (f *migrateFlags) addConnection(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.config, "zookeeper-config", "",
		"a broker's server.properties, to read the zookeeper.* configs and password.encoder.secret from; other flags override it")
	flags.BoolVar(&f.tls, "zookeeper-tls", false, "connect to ZooKeeper with TLS")
	flags.StringVar(&f.caFile, "zookeeper-ca", "", "file with the CA certificates that verify ZooKeeper (default: the system trust store)")
	flags.StringVar(&f.jaasFile, "zookeeper-jaas-file", "",
		"the brokers' JAAS file, whose Client section has the ZooKeeper credentials (default: from $KAFKA_OPTS)")
	flags.StringVar(&f.digestFile, "zookeeper-digest-file", "", "file containing USER:PASSWORD for ZooKeeper digest authentication")
}

// load reads the files that the flags specify.
func (f *migrateFlags) load(cmd *cobra.Command) error {
	z, err := f.zooKeeper()
	if err != nil {
		return err
	}
	f.ZooKeeper, f.PasswordSecret, f.PasswordCipher = cmp.Or(f.ZooKeeper, z.Connect, defaultZooKeeper), z.Secret, z.Cipher
	if f.Entrance, err = zk.ReadSecurity(&z, configfile.JavaOptions(env.Of(cmd))); err != nil {
		return err
	}
	if f.secretFile != "" {
		text, err := textfile.ReadProperties(f.secretFile)
		if err != nil {
			return err
		}
		if f.PasswordSecret = strings.TrimRight(text, "\r\n"); f.PasswordSecret == "" {
			return fmt.Errorf("file %s is empty", f.secretFile)
		}
	}
	if f.Security != nil {
		return nil
	}
	if err := connect.CheckCommandConfig(cmd, f.commandConfig); err != nil {
		return err
	}
	f.Security, err = connect.SecurityOptions{}.Settings(cmd, f.commandConfig)
	return err
}

// zooKeeper returns the ZooKeeper connection settings from the broker's config file, overridden by the flags.
func (f *migrateFlags) zooKeeper() (z config.ZooKeeper, err error) {
	if f.config != "" {
		properties, err := configfile.ZooKeeperProperties(f.config)
		if err != nil {
			return z, err
		}
		if z, err = config.ParseZooKeeper(properties); err != nil {
			return z, fmt.Errorf("%s: %w", f.config, err)
		}
	}
	if f.tls && z.TLS == nil {
		z.TLS = map[string]string{}
	}
	if f.caFile != "" {
		if z.TLS == nil {
			return z, exit.UsageError("--zookeeper-ca requires --zookeeper-tls")
		}
		delete(z.TLS, "ssl.truststore.password")
		z.TLS["ssl.truststore.location"] = f.caFile
	}
	z.JAASFile, z.DigestFile = cmp.Or(f.jaasFile, z.JAASFile), cmp.Or(f.digestFile, z.DigestFile)
	return z, nil
}

// plan creates the migration plan for the cluster that the flags or the profile select.
func (f *migrateFlags) plan(cmd *cobra.Command) (*migration.Plan, error) {
	if err := f.connect(cmd); err != nil {
		return nil, err
	}
	var skipped error
	// A plan is usually made before the controllers exist, so only the controllers that a flag or the profile names must respond.
	if a, ok := f.ControllerAccess.(*admin.Access); ok && a.ThroughBrokers && len(a.Controllers) == 0 {
		f.ControllersSkipped = func(err error) { skipped = err }
	}
	p, err := f.read(cmd)
	if skipped != nil {
		output.Fprintln(cmd.ErrOrStderr(), "kvorum: the controllers were not checked:", output.Preformatted(advice.Message(skipped)))
	}
	return p, err
}

// read creates the plan, and reports progress on stderr if that takes longer than two seconds.
func (f *migrateFlags) read(cmd *cobra.Command) (*migration.Plan, error) {
	defer f.watch(cmd)()
	return f.Plan(cmd.Context())
}

// watch reports the number of znodes read until stop is called.
func (f *migrateFlags) watch(cmd *cobra.Command) (stop func()) {
	var read atomic.Int64
	f.Progress = func(nodes int) { read.Store(int64(nodes)) }
	ended, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		showProgress(cmd.ErrOrStderr(), &read, ended)
	}()
	return func() {
		close(ended)
		<-done
	}
}

// showProgress writes a line every two seconds until stop is closed.
func showProgress(w io.Writer, read *atomic.Int64, stop chan struct{}) {
	everyTwoSeconds(stop, func() { output.Fprintf(w, "%d znodes read\n", read.Load()) })
}

// everyTwoSeconds calls f until stop is closed.
func everyTwoSeconds(stop chan struct{}, f func()) {
	tick := time.NewTicker(2 * time.Second)
	defer tick.Stop()
	for {
		select {
		case <-stop:
			return
		case <-tick.C:
			f()
		}
	}
}

func planCommand() *cobra.Command {
	var f migrateFlags
	var out output.Printer
	cmd := &cobra.Command{
		Use: "plan", Short: "Show what a migration converts, what blocks it, and the config changes to make", Args: cobra.NoArgs,
		Long: "Show the plan for migrating a cluster from ZooKeeper: the metadata to convert, the problems that\n" +
			"block the migration, and the config changes for each node. The command reads ZooKeeper and queries\n" +
			"the brokers, and changes nothing.\n\n" +
			"It exits with status 0 even if it finds problems. In scripts, use `kvorum migrate preflight`. For an\n" +
			"overview of the migration, see `kvorum migrate --help`.",
		Example: "  kvorum migrate plan --zookeeper zk1:2181,zk2:2181/kafka\n  kvorum migrate plan -b broker1:9092\n" +
			"  kvorum migrate plan --zookeeper-config server.properties --command-config client.properties -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			p, err := f.plan(cmd)
			if err != nil {
				return err
			}
			if !out.IsTable() {
				return out.Print(cmd, p, nil)
			}
			return printPlan(cmd, &out, p)
		},
	}
	f.add(cmd)
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

// printPlan prints the plan in human-readable form.
func printPlan(cmd *cobra.Command, out *output.Printer, p *migration.Plan) error {
	w := cmd.OutOrStdout()
	output.Fprintf(w, "cluster %s at %s, phase %s, metadata.version %s\n\n", output.OrDash(p.ClusterID), p.Connect, p.Phase, output.OrDash(p.MetadataVersion))
	rows := [][]string{{"BROKER", "ADDRESS", "KAFKA", "PROTOCOL", "LOG DIRS", "REPLICAS", "MIGRATION MODE"}}
	for _, b := range p.Brokers {
		rows = append(rows, []string{strconv.Itoa(int(b.ID)), output.OrDash(b.Address), output.OrDash(b.Version), output.OrDash(b.Protocol),
			strconv.Itoa(b.LogDirs), strconv.Itoa(b.Replicas), yesNo(b.Migrating)})
	}
	if err := out.Print(cmd, nil, rows); err != nil {
		return err
	}
	c := p.Counts
	output.Fprintf(w, "\nto convert: %s, %s, %s, %s (%s), %s, %s, %s, %s\n",
		plural.Count(c.Topics, "topic"), plural.Count(c.Partitions, "partition"), plural.Count(c.TopicConfigs, "topic config"),
		plural.Count(c.BrokerConfigs, "broker config"), plural.Count(c.Passwords, "password"), plural.Count(c.Users, "SCRAM credential"),
		plural.Count(c.Quotas, "quota"), plural.Count(c.ACLs, "ACL"), plural.Count(c.Tokens, "delegation token"))
	output.Fprintf(w, "total: %s from %d znodes\n%s\n\n", plural.Count(c.Records, "metadata record"), c.ZNodes, p.Estimate)
	printFindings(cmd, p.Findings)
	printSteps(w, p.Steps)
	output.Fprintf(w, "\nThe controllers perform their steps automatically. Run kvorum migrate status to see the next step.\n")
	return nil
}

func printSteps(w io.Writer, steps []migration.Step) {
	for i, s := range steps {
		output.Fprintf(w, "\n%d. %s\n", i+1, s.Title)
		if s.Why != "" {
			output.Fprintf(w, "   %s\n", s.Why)
		}
		for _, n := range s.Nodes {
			output.Fprintf(w, "   %s:\n", n.Node)
			for _, line := range n.Remove {
				output.Fprintf(w, "     - %s\n", line)
			}
			for _, line := range n.Add {
				output.Fprintf(w, "     + %s\n", line)
			}
		}
		for _, command := range s.Commands {
			output.Fprintf(w, "   $ %s\n", command)
		}
	}
}

// printFindings prints each finding as a paragraph, because the texts are too long for a table.
func printFindings(cmd *cobra.Command, findings []migration.Finding) {
	w := cmd.OutOrStdout()
	if len(findings) == 0 {
		output.Fprintln(w, "no problems found")
		return
	}
	allowed, _ := cmd.Flags().GetStringSlice("allow") // A command without the flag allows nothing.
	for _, f := range findings {
		if f.Severity != migration.Note && slices.Contains(allowed, f.Check) {
			output.Fprintf(w, "allowed  %s: %s\n", f.Check, f.Text)
			continue
		}
		output.Fprintf(w, "%-8s %s: %s\n", f.Severity, f.Check, f.Text)
		if f.Do != "" {
			output.Fprintf(w, "         -> %s\n", f.Do)
		}
	}
}

func yesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

func preflightCommand() *cobra.Command {
	var f migrateFlags
	var out output.Printer
	var allow []string
	var brokers bool
	cmd := &cobra.Command{
		Use: "preflight", Short: "Check for problems that would block a migration", Args: cobra.NoArgs,
		Long: "Check for problems that would block a migration from ZooKeeper. The command runs the same checks as\n" +
			"`kvorum migrate plan` and changes nothing. With --to-kvorum-brokers, it also fails on problems that\n" +
			"block only the later switch from Apache Kafka brokers to kvorum brokers.\n\n" +
			"Exits with status 2 if it finds a blocking problem whose check is not listed in --allow.",
		Example: "  kvorum migrate preflight --zookeeper zk1:2181/kafka --bootstrap-controller c1:9093\n" +
			"  kvorum migrate preflight --zookeeper zk1:2181 --to-kvorum-brokers --allow message-format",
		RunE: func(cmd *cobra.Command, _ []string) error {
			p, err := f.plan(cmd)
			if err != nil {
				return err
			}
			stops := p.Stops(brokers, allow)
			if !out.IsTable() {
				err = out.Print(cmd, struct {
					Passed   bool                `json:"passed"`
					Stops    []migration.Finding `json:"stops"`
					Findings []migration.Finding `json:"findings"`
				}{len(stops) == 0, stops, p.Findings}, nil)
			} else {
				printPreflight(cmd, p.Findings, stops)
			}
			if err == nil && len(stops) > 0 {
				err = blockedError(stops)
			}
			return err
		},
	}
	f.add(cmd)
	cmd.Flags().StringSliceVar(&allow, "allow", nil, "comma-separated names of checks to ignore")
	cmd.Flags().BoolVar(&brokers, "to-kvorum-brokers", false, "also fail on features that kvorum brokers do not support")
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

// printPreflight prints the findings, and the verdict if none of them blocks the migration. Otherwise, blockedError is the verdict.
func printPreflight(cmd *cobra.Command, findings, stops []migration.Finding) {
	printFindings(cmd, findings)
	if len(stops) == 0 {
		output.Fprintln(cmd.OutOrStdout(), "\npreflight passed: no finding blocks the migration")
	}
}

// blockedError returns the error for the findings that block a migration.
func blockedError(stops []migration.Finding) error {
	return exit.UnhealthyError(plural.Phrase(len(stops), "finding blocks", "findings block") + " the migration: " + strings.Join(checkNames(stops), ", "))
}

// checkNames returns the names of the findings' checks, without duplicates.
func checkNames(findings []migration.Finding) []string {
	var out []string
	for _, f := range findings {
		if !slices.Contains(out, f.Check) {
			out = append(out, f.Check)
		}
	}
	return out
}
