// Package apply implements `kvorum apply`, `kvorum diff` and `kvorum export`, which manage a cluster declaratively through package admin/declared.
package apply

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/declared"
	"kvorum/admin/failure"
	"kvorum/admin/reassign"
	"kvorum/admin/reconcile"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/cmd/partitions"
	"kvorum/cmd/kvorum/internal/configs"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/env"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/config"
)

// Command returns the `kvorum apply` command.
func Command() *cobra.Command {
	var flags connect.BrokerFlags
	var d applyOptions
	var dryRun bool
	cmd := &cobra.Command{
		Use: "apply -f FILE|DIR...", Short: "Apply topics, users, ACLs, quotas and guardrails declared in files",
		Long: "Apply topics, users, ACLs, quotas and guardrails declared in YAML or JSON files. The command prints\n" +
			"the changes needed to make the cluster match the files, and then makes them. Resources that the\n" +
			"files do not declare are left unchanged. Applying the same files again changes nothing. On a\n" +
			"terminal, the command asks for confirmation if the plan adds partitions, or deletes topics, records,\n" +
			"users, ACLs or guardrails.\n\n" +
			"    topics:\n" +
			"      orders:\n" +
			"        partitions: 12\n" +
			"        replicas: 3\n" +
			"        configs: {retention.ms: 604800000}\n" +
			"      old-orders: {delete: true}\n" +
			"    users:\n" +
			"      billing: {password: env:BILLING_PASSWORD}\n" +
			"    acls:\n" +
			"    - allow: User:billing\n" +
			"      consume: [topic:orders, group:billing]\n" +
			"    quotas:\n" +
			"    - {user: billing, consumer_byte_rate: 20MB}\n" +
			"    guardrails:\n" +
			"      durable: {topics: [orders], min_replication_factor: 3, protect_deletion: true}\n\n" +
			"Strimzi KafkaTopic and KafkaUser resources and topicctl files are also accepted, without conversion.",
		Example: "  kvorum apply -f topics.yaml --dry-run\n  kvorum apply -f topics.yaml\n  kvorum apply -f topics/ --throttle 20MB",
		RunE: func(cmd *cobra.Command, args []string) error {
			want, err := d.files.read(cmd, args, d.prune)
			if err != nil {
				return err
			}
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				plan, err := d.show(ctx, cmd, c, want, !dryRun)
				if err != nil || plan.Empty() || dryRun {
					return err
				}
				if changes := irreversibleChanges(plan); changes != "" {
					if err := cli.ConfirmOnCluster(ctx, cmd, c, "Apply this plan, which "+changes+","); err != nil {
						return err
					}
				}
				return d.apply(ctx, cmd, c, want)
			})
		},
	}
	flags.Add(cmd)
	d.add(cmd)
	cmd.Flags().Var(&d.throttle, "throttle",
		"replication throttle for reassignments, in bytes per second per broker, such as 50MB or 50MiB (default: from the files, or 50MB)")
	cmd.Flags().IntVar(&d.maxConcurrent, "at-once", 0, "maximum number of concurrent partition reassignments (default: from the files, or unlimited)")
	cli.AddDryRun(cmd, &dryRun)
	cli.AddYes(cmd, nil)
	return cmd
}

// DiffName is the name of the command that uses the exit statuses of diff(1). run recognizes the command by this name.
const DiffName = "diff"

// DiffCommand returns the `kvorum diff` command.
func DiffCommand() *cobra.Command {
	var flags connect.BrokerFlags
	var d applyOptions
	cmd := &cobra.Command{
		Use: DiffName + " -f FILE|DIR...", Short: "Show what `kvorum apply` would change",
		Long: "Show what `kvorum apply` would change, without changing anything.\n\n" +
			"Exits with status 0 if the cluster matches the files, 1 if there are differences, and 2 if the\n" +
			"comparison failed or the cluster would reject a change.",
		Example: "  kvorum diff -f topics.yaml\n  kvorum diff -f topics/ -o json",
		RunE: func(cmd *cobra.Command, args []string) error {
			want, err := d.files.read(cmd, args, d.prune)
			if err != nil {
				return err
			}
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				plan, err := d.show(ctx, cmd, c, want, false)
				if err == nil && !plan.Empty() {
					err = exit.SilentError{}
				}
				return err
			})
		},
	}
	flags.Add(cmd)
	d.add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

// applyOptions holds the flags and state that apply and diff share, and the flags that apply uses to execute the plan.
type applyOptions struct {
	files         declaredFiles
	prune         bool
	throttle      cli.ByteRate
	maxConcurrent int
	out           output.Printer
	executor      reconcile.Applier
}

func (d *applyOptions) add(cmd *cobra.Command) {
	d.files.add(cmd)
	cmd.Flags().BoolVar(&d.prune, "prune", false, "also delete resources that match the files' \"owns\" section but are not declared")
	d.out.Add(cmd)
}

// show prints the plan and checks that the cluster would accept it. If passwords is true, the passwords that the plan sets must be available.
func (d *applyOptions) show(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, want *declared.Desired, passwords bool) (*declared.Plan, error) {
	password := func(u declared.UserChange) (string, error) { return declaredPassword(env.Of(cmd), u) }
	plan, err := reconcile.PlanWithPasswords(ctx, c, want, d.prune, password)
	if err != nil {
		return nil, err
	}
	if err := d.print(ctx, cmd, c, plan); err != nil {
		return nil, err
	}
	reportPatterns(ctx, cmd, c, want, plan)
	d.executor = reconcile.Applier{Cluster: c, Plan: plan}
	if passwords {
		d.executor.Password = password
	}
	if err := d.executor.Check(ctx); err != nil {
		return plan, withFilePositions(plan, err)
	}
	return plan, warnOfNewTopics(ctx, cmd, c, plan)
}

// print prints the plan, with the reassignments that it causes.
func (d *applyOptions) print(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, plan *declared.Plan) error {
	moves, err := reconcile.Moves(ctx, c, plan)
	if err != nil {
		return err
	}
	if len(plan.Uncompared) > 0 {
		output.Fprintf(cmd.ErrOrStderr(), "warning: no password was supplied for %s, so a changed password is not detected or applied\n",
			cli.Named("user", plan.Uncompared))
	}
	for _, u := range plan.Users {
		if u.Action == declared.Create {
			connect.NoteInheritedACLs(ctx, cmd, c, u.Name)
		}
	}
	if d.out.IsTable() {
		return writePlan(cmd.OutOrStdout(), plan, moves)
	}
	return d.out.Print(cmd, plan, nil)
}

// withFilePositions prefixes the error of each rejected topic with the file and line that declare the topic.
func withFilePositions(plan *declared.Plan, err error) error {
	var failed failure.Failures
	if !errors.As(err, &failed) {
		return err
	}
	for _, t := range plan.Topics {
		if err := failed[t.Name]; err != nil {
			var keys []string
			for _, c := range t.Configs {
				keys = append(keys, c.Key)
			}
			failed[t.Name] = fmt.Errorf("%s:%d: %w", t.At.File, t.At.Line, configs.SuggestName(err, config.ScopeTopic, keys))
		}
	}
	return failed
}

// declaredPassword reads a user's password from the file or environment variable that the declaration specifies.
func declaredPassword(vars env.Vars, u declared.UserChange) (string, error) {
	if path, ok := strings.CutPrefix(u.Password, "file:"); ok {
		if !filepath.IsAbs(path) {
			path = filepath.Join(filepath.Dir(u.At.File), path)
		}
		password, err := cli.ReadSecret(vars, nil, "password", "file:"+path)
		if errors.Is(err, fs.ErrNotExist) {
			err = reconcile.NoPassword(err)
		}
		return password, err
	}
	name := strings.TrimPrefix(u.Password, "env:")
	if password := vars.Get(name); password != "" {
		return password, nil
	}
	return "", reconcile.NoPassword(
		fmt.Errorf("%s:%d: user %s needs a password, but the environment variable %s is empty or not set", u.At.File, u.At.Line, u.Name, name))
}

// apply executes the plan that show printed.
func (d *applyOptions) apply(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, want *declared.Desired) error {
	failed := failure.Failures{}
	if d.out.IsTable() {
		output.Fprintln(cmd.OutOrStdout())
	}
	d.executor.Done = func(action declared.Action, name string, err error) {
		if err != nil {
			failed[name] = err
		} else if d.out.IsTable() {
			output.Fprintf(cmd.OutOrStdout(), "%s: %s\n", name, pastTense[action])
		}
	}
	err := d.executor.Apply(ctx)
	plan := d.executor.Plan
	if ctx.Err() != nil {
		return errors.New("interrupted: run the same command again to apply the remaining changes")
	}
	if len(plan.Users)+len(plan.ACLs) > 0 || plan.Count()[declared.Delete] > 0 {
		err = connect.AwaitBrokers(ctx, cmd, c, err)
	}
	if len(failed) > 0 {
		return failed
	}
	err = errors.Join(err, d.move(ctx, cmd, c, want))
	warnOfViolations(ctx, cmd, c, plan)
	return err
}

// defaultThrottle leaves most of a 1 Gbit/s link to clients.
const defaultThrottle = 50_000_000

// move reassigns partitions so that topics have their declared replicas.
func (d *applyOptions) move(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, want *declared.Desired) error {
	moves, err := reconcile.Moves(ctx, c, d.executor.Plan)
	if err != nil || len(moves) == 0 {
		return err
	}
	throttle, maxConcurrent := int64(d.throttle), d.maxConcurrent
	if throttle == 0 {
		throttle = want.Throttle
	}
	if throttle == 0 {
		throttle = defaultThrottle
	}
	if maxConcurrent == 0 {
		maxConcurrent = want.AtOnce
	}
	later, err := reassign.Start(ctx, c, moves, maxConcurrent, throttle)
	if err != nil {
		return err
	}
	w := partitions.Waiter{Cluster: c, Moves: moves, Pending: later, MaxConcurrent: maxConcurrent, Topics: partitions.TopicsOf(moves)}
	return w.Wait(ctx, cmd, d.out.IsTable())
}

// pastTense maps an action to its past tense.
var pastTense = map[declared.Action]string{declared.Create: "created", declared.Change: "changed", declared.Delete: "deleted"}
