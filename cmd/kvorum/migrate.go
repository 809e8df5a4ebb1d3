package main

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/config"
	"kvorum/internal/textfile"
	"kvorum/migration"
	"kvorum/migration/zk"
)

const migrateLong = `Commands for a cluster of Apache Kafka 3.9 that still runs on ZooKeeper; for one with
Apache's KRaft controllers see "kraft".

Plan and preflight look at the cluster and change nothing. The controllers carry out
the migration by themselves once they and the brokers have been started with the keys
that the plan names; with kvorum.migration.start=command they wait for start. Status
says where the migration stands, and finalize or rollback ends it.`

func migrateCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "migrate", Short: "Move a cluster off ZooKeeper, or off Apache's controllers",
		Long: migrateLong, Args: cobra.NoArgs, RunE: needSubcommand}
	cmd.AddCommand(migratePlan(), migratePreflight(), migrateBrokerConfig(), migrateStart(), migrateStatus(), migrateVerify(),
		migrateExport(), migrateResume(), migrateFinalize(), migrateRollback(), migrateRestore(), migrateKRaft())
	return cmd
}

// migrateFlags are how the commands find the cluster.
type migrateFlags struct {
	admin.Migration
	tls           bool
	caFile        string
	digestFile    string
	jaasFile      string
	config        string // a file with the zookeeper.* keys
	secretFile    string
	commandConfig string
	nodes         controllerFlags // -b, --profile and -X
}

// add gives a command the flags of ZooKeeper, and of the nodes that are asked.
func (f *migrateFlags) add(cmd *cobra.Command) {
	f.addZooKeeper(cmd)
	f.addBrokers(cmd)
	f.addLogin(cmd)
	cmd.Flags().StringVar(&f.Controllers, "bootstrap-controller", "", "controllers that are to take over, HOST:PORT separated by commas, if they run already")
}

// addBrokers gives a command the flags of how the brokers are asked.
func (f *migrateFlags) addBrokers(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.Bootstrap, "bootstrap-server", "", "brokers to ask, HOST:PORT separated by commas (default: those that ZooKeeper names)")
}

// addLogin adds the flags that select the cluster and the credentials for its nodes.
func (f *migrateFlags) addLogin(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.commandConfig, "command-config", "", commandConfigOfNodes)
	cmd.Flags().StringVarP(&f.nodes.brokers, "brokers", "b", "",
		"find ZooKeeper and reach the controllers through these brokers, HOST:PORT separated by commas (default: the profile's)")
	f.nodes.addProfile(cmd.Flags())
}

const commandConfigOfNodes = "file with a client's properties (security.protocol, ssl.*, sasl.*), for nodes that want TLS or a login"

func (f *migrateFlags) addZooKeeper(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.ZooKeeper, "zookeeper", "",
		"the brokers' zookeeper.connect, with the chroot: HOST:PORT,HOST:PORT/CHROOT (default: that of --zookeeper-config, or "+defaultZooKeeper+")")
	f.addConnection(cmd)
	flags.StringVar(&f.secretFile, "password-encoder-secret-file", "", "file with the brokers' password.encoder.secret, if they have one")
	flags.DurationVar(&f.Timeout, "timeout", 10*time.Second, "how long to wait for ZooKeeper, and for each answer of a broker")
}

const defaultZooKeeper = "127.0.0.1:2181"

// addConnection gives a command the flags of how ZooKeeper is spoken to.
func (f *migrateFlags) addConnection(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.config, "zookeeper-config", "",
		"a broker's server.properties: its zookeeper.* keys and its password.encoder.secret are used where no flag says otherwise")
	flags.BoolVar(&f.tls, "zookeeper-tls", false, "use TLS for ZooKeeper")
	flags.StringVar(&f.caFile, "zookeeper-ca", "", "file with the authorities that sign ZooKeeper's certificates (default: the system's)")
	flags.StringVar(&f.jaasFile, "zookeeper-jaas-file", "",
		"the brokers' JAAS file, whose section Client has the login to ZooKeeper (default: that of $KAFKA_OPTS)")
	flags.StringVar(&f.digestFile, "zookeeper-digest-file", "", "file with USER:PASSWORD of ZooKeeper's digest scheme")
}

// load reads the files that the flags name.
func (f *migrateFlags) load(cmd *cobra.Command) error {
	z, err := f.zooKeeper()
	if err != nil {
		return err
	}
	f.ZooKeeper, f.PasswordSecret = cmp.Or(f.ZooKeeper, z.Connect, defaultZooKeeper), z.Secret
	if f.Entrance, err = zk.ReadSecurity(&z, os.Getenv("KAFKA_OPTS")); err != nil {
		return err
	}
	if f.secretFile != "" {
		text, err := textfile.ReadProperties(f.secretFile)
		if err != nil {
			return err
		}
		if f.PasswordSecret = strings.TrimRight(text, "\r\n"); f.PasswordSecret == "" {
			return fmt.Errorf("the file %s is empty", f.secretFile)
		}
	}
	if f.Security != nil {
		return nil
	}
	if err := namesFile(cmd, f.commandConfig); err != nil {
		return err
	}
	f.Security, err = securityOptions{}.settings(cmd, f.commandConfig)
	return err
}

// zooKeeper is how ZooKeeper is reached: as a broker's file says, and the flags over it.
func (f *migrateFlags) zooKeeper() (z config.ZooKeeper, err error) {
	if f.config != "" {
		properties, err := readProperties(f.config)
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
			return z, usageError("--zookeeper-ca is of use with --zookeeper-tls only")
		}
		delete(z.TLS, "ssl.truststore.password")
		z.TLS["ssl.truststore.location"] = f.caFile
	}
	z.JAASFile, z.DigestFile = cmp.Or(f.jaasFile, z.JAASFile), cmp.Or(f.digestFile, z.DigestFile)
	return z, nil
}

// plan makes the plan for the cluster that the flags or the profile select.
func (f *migrateFlags) plan(cmd *cobra.Command) (*migration.Plan, error) {
	if err := f.connect(cmd); err != nil {
		return nil, err
	}
	var skipped error
	if f.Controllers == "" { // A plan is usually made before the controllers exist.
		f.ControllersSkipped = func(err error) { skipped = err }
	}
	p, err := f.read(cmd)
	if skipped != nil {
		fmt.Fprintln(cmd.ErrOrStderr(), "kvorum: the controllers were not checked:", explained(skipped))
	}
	return p, err
}

// read makes the plan, and reports its progress on stderr if that takes longer than two seconds.
func (f *migrateFlags) read(cmd *cobra.Command) (*migration.Plan, error) {
	defer f.watch(cmd)()
	return f.Plan(cmd.Context())
}

// watch shows how far the reading is until stop is called.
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
	everyTwoSeconds(stop, func() { fmt.Fprintf(w, "%d nodes of ZooKeeper read\n", read.Load()) })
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

func migratePlan() *cobra.Command {
	var f migrateFlags
	var out output
	cmd := &cobra.Command{
		Use: "plan", Short: "Say what a migration will convert, what stands in its way, and every line to change", Args: cobra.NoArgs,
		Long: migrateLong + "\n\nPlan reads ZooKeeper and asks the brokers. It exits with 0 whatever it finds; preflight is for scripts.",
		Example: "  kvorum migrate plan --zookeeper zk1:2181,zk2:2181/kafka\n  kvorum migrate plan -b broker1:9092\n" +
			"  kvorum migrate plan --zookeeper-config server.properties --command-config client.properties -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			p, err := f.plan(cmd)
			if err != nil {
				return err
			}
			if out.format == "json" {
				return out.print(cmd, p, nil)
			}
			return printPlan(cmd, &out, p)
		},
	}
	f.add(cmd)
	out.add(cmd)
	return cmd
}

// printPlan prints the plan for people.
func printPlan(cmd *cobra.Command, out *output, p *migration.Plan) error {
	w := cmd.OutOrStdout()
	fmt.Fprintf(w, "cluster %s at %s, phase %s, metadata.version %s\n\n", orDash(p.ClusterID), p.Connect, p.Phase, orDash(p.MetadataVersion))
	rows := [][]string{{"BROKER", "ADDRESS", "KAFKA", "PROTOCOL", "LOG DIRS", "REPLICAS", "MIGRATION MODE"}}
	for _, b := range p.Brokers {
		rows = append(rows, []string{strconv.Itoa(int(b.ID)), orDash(b.Address), orDash(b.Version), orDash(b.Protocol),
			strconv.Itoa(b.LogDirs), strconv.Itoa(b.Replicas), yesNo(b.Migrating)})
	}
	if err := out.print(cmd, nil, rows); err != nil {
		return err
	}
	c := p.Counts
	fmt.Fprintf(w, "\nto convert: %d topics, %d partitions, %d topic configs, %d broker configs (%d passwords), %d SCRAM credentials, "+
		"%d quotas, %d ACLs, %d delegation tokens\n",
		c.Topics, c.Partitions, c.TopicConfigs, c.BrokerConfigs, c.Passwords, c.Users, c.Quotas, c.ACLs, c.Tokens)
	fmt.Fprintf(w, "that is %d records, from %d nodes\n%s\n\n", c.Records, c.ZNodes, p.Estimate)
	printFindings(w, p.Findings)
	printSteps(w, p.Steps)
	fmt.Fprintln(w, "\nThe controllers carry out what is theirs by themselves; kvorum migrate status says whose turn it is.")
	return nil
}

func printSteps(w io.Writer, steps []migration.Step) {
	for i, s := range steps {
		fmt.Fprintf(w, "\n%d. %s\n", i+1, s.Title)
		if s.Why != "" {
			fmt.Fprintf(w, "   %s\n", s.Why)
		}
		for _, n := range s.Nodes {
			fmt.Fprintf(w, "   %s:\n", n.Node)
			for _, line := range n.Remove {
				fmt.Fprintf(w, "     - %s\n", line)
			}
			for _, line := range n.Add {
				fmt.Fprintf(w, "     + %s\n", line)
			}
		}
		for _, command := range s.Commands {
			fmt.Fprintf(w, "   $ %s\n", command)
		}
	}
}

// printFindings prints each finding in a paragraph: their texts are too long for a
// table.
func printFindings(w io.Writer, findings []migration.Finding) {
	if len(findings) == 0 {
		fmt.Fprintln(w, "nothing stands in the way")
		return
	}
	for _, f := range findings {
		fmt.Fprintf(w, "%-8s %s: %s\n", f.Severity, f.Check, f.Text)
		if f.Do != "" {
			fmt.Fprintf(w, "         -> %s\n", f.Do)
		}
	}
}

func yesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

func migratePreflight() *cobra.Command {
	var f migrateFlags
	var out output
	var allow []string
	var brokers bool
	cmd := &cobra.Command{
		Use: "preflight", Short: "Check now what would stop a migration later", Args: cobra.NoArgs,
		Long: migrateLong + "\n\nPreflight makes the same plan and exits with 2 if something stands in the way that --allow does not name. " +
			"With --to-kvorum-brokers what only\n" +
			"stops the step from Apache's brokers to kvorum's counts too.",
		Example: "  kvorum migrate preflight --zookeeper zk1:2181/kafka --bootstrap-controller c1:9093\n" +
			"  kvorum migrate preflight --zookeeper zk1:2181 --to-kvorum-brokers --allow message-format",
		RunE: func(cmd *cobra.Command, _ []string) error {
			p, err := f.plan(cmd)
			if err != nil {
				return err
			}
			stops := p.Stops(brokers, allow)
			if out.format == "json" {
				err = out.print(cmd, struct {
					Passed   bool                `json:"passed"`
					Stops    []migration.Finding `json:"stops"`
					Findings []migration.Finding `json:"findings"`
				}{len(stops) == 0, stops, p.Findings}, nil)
			} else {
				printFindings(cmd.OutOrStdout(), p.Findings)
			}
			if err == nil && len(stops) > 0 {
				err = unhealthyError(fmt.Sprintf("%d findings stop the migration: %s", len(stops), strings.Join(checkNames(stops), ", ")))
			}
			return err
		},
	}
	f.add(cmd)
	cmd.Flags().StringSliceVar(&allow, "allow", nil, "names of checks to pass over, separated by commas")
	cmd.Flags().BoolVar(&brokers, "to-kvorum-brokers", false, "also stop on what kvorum's brokers cannot do yet")
	out.add(cmd)
	return cmd
}

// checkNames are the names of the findings' checks, each once.
func checkNames(findings []migration.Finding) []string {
	var out []string
	for _, f := range findings {
		if !slices.Contains(out, f.Check) {
			out = append(out, f.Check)
		}
	}
	return out
}
