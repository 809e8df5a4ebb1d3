package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/cluster"
	"kvorum/admin/declared"
	"kvorum/admin/failure"
	"kvorum/admin/reconcile"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/cmd/apply"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/clock"
)

const (
	// secretPrefix starts the password reference file:SECRET/KEY, into which the chart converts a user's passwordSecret.
	secretPrefix = "file:"
	// applyInterval is the time between two attempts, each of which reads all declared topics.
	applyInterval = 2 * time.Second
)

// applyFlags holds the flags of `kvorum kubernetes apply`.
type applyFlags struct {
	apply.Unattended
	brokers                     connect.BrokerFlags
	api                         api
	configMap, upgradeConfigMap string
	id                          string
	brokerSet, controllerSet    string
	prune                       bool
	retryFor                    time.Duration
}

func applyCommand() *cobra.Command {
	var f applyFlags
	cmd := &cobra.Command{
		Use: "apply", Short: "Apply the topics, users and ACLs that the chart's values declare", Args: cobra.NoArgs,
		Long: "Apply the declarations in the chart's ConfigMap as `kvorum apply` does, with passwords from Secrets.\n" +
			"The command waits for the cluster without a time limit. It fails if the declarations are invalid, or\n" +
			"if the cluster rejects them although its rollout has finished. It never changes the user admin.\n\n" +
			"With --dry-run, the command does not wait for a rollout. It then succeeds if the declarations are\n" +
			"well-formed, because the rollout may bring the brokers or configs that they need.",
		Example: "  kvorum kubernetes apply --configmap kvorum-declarations --statefulset kvorum-broker --dry-run",
		RunE:    func(cmd *cobra.Command, _ []string) error { return f.run(cmd) },
	}
	flags := cmd.Flags()
	flags.StringVar(&f.configMap, "configmap", "", "name of the ConfigMap with the declarations")
	flags.StringVar(&f.id, "id", "", "stop without a change if the ConfigMap has another id, from a later revision")
	flags.StringVar(&f.upgradeConfigMap, "upgrade-configmap", "", "delete no topics and keep added partitions unless this ConfigMap has the same id")
	flags.StringVar(&f.brokerSet, "statefulset", "", "name of the brokers' StatefulSet")
	flags.StringVar(&f.controllerSet, "controller-statefulset", "", "name of the StatefulSet of separate controllers")
	flags.BoolVar(&f.prune, "prune", false, "also delete resources, except topics, that match \"owns\" but are not declared")
	flags.DurationVar(&f.retryFor, "retry-for", time.Minute, "how long to retry a rejected change after the rollout has finished")
	cli.Must(cmd.MarkFlagRequired("configmap"))
	cli.Must(cmd.MarkFlagRequired("statefulset"))
	f.brokers.Add(cmd)
	f.api.addFlag(cmd)
	cli.AddDryRun(cmd, &f.DryRun)
	f.Out.Add(cmd)
	return cmd
}

// run retries for as long as a failure can have another cause than the declarations.
func (f *applyFlags) run(cmd *cobra.Command) error {
	ctx := cmd.Context()
	var failingSince time.Time
	var logged string
	for {
		rollingOut, err := f.attempt(ctx, cmd)
		rejected := errors.As(err, new(declared.FileErrors)) || errors.As(err, new(failure.Failures))
		switch {
		case err == nil || errors.As(err, new(permanentError)):
			return err
		case rollingOut || !rejected && !f.DryRun:
			failingSince = time.Time{}
		case failingSince.IsZero():
			failingSince = time.Now()
		}
		if expired := !failingSince.IsZero() && time.Since(failingSince) >= f.retryFor; expired && !rejected {
			// A failed hook can roll the release back, and with it the repair of the cluster.
			output.Fprintln(cmd.ErrOrStderr(), "warning: the declarations were not compared with the cluster:", err)
			return nil
		} else if expired {
			return fmt.Errorf("cannot apply apply.declarations:\n%w", err)
		}
		if err.Error() != logged {
			logged = err.Error()
			output.Fprintln(cmd.ErrOrStderr(), "waiting:", err)
		}
		if !clock.Sleep(ctx, applyInterval) {
			return fmt.Errorf("%w: %w", context.Cause(ctx), err)
		}
	}
}

// attempt applies the declarations once. It reports whether a rollout was in progress when the attempt started.
func (f *applyFlags) attempt(ctx context.Context, cmd *cobra.Command) (rollingOut bool, err error) {
	object, err := f.api.configMap(ctx, f.configMap)
	if err != nil {
		return false, err
	}
	if f.id != "" && object.Data["id"] != f.id {
		output.Fprintln(cmd.ErrOrStderr(), "nothing to do: a later revision has replaced the declarations")
		return false, nil
	}
	want, err := readDeclarations(object.Data)
	if err != nil {
		return false, permanentError{fmt.Errorf("apply.declarations is invalid:\n%w", err)}
	}
	brokers, rollingOut, err := f.rollout(ctx)
	if err != nil {
		return false, err
	}
	if rollingOut && f.DryRun {
		output.Fprintln(cmd.ErrOrStderr(), "the declarations are well-formed, but were not compared with the cluster, because its pods are not all updated and ready")
		return true, nil
	}
	rollback, err := f.isRollback(ctx)
	if err != nil {
		return rollingOut, err
	}
	return rollingOut, f.brokers.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
		f.Password = func(u declared.UserChange) (string, error) { return f.password(ctx, u) }
		plan, err := f.plan(ctx, cmd, c, want, rollback)
		if err == nil {
			err = awaitRegistrations(ctx, c, plan, brokers)
		}
		if err != nil {
			return err
		}
		return f.Run(ctx, cmd, c, want, plan)
	})
}

func (f *applyFlags) plan(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, want *declared.Desired, rollback bool) (*declared.Plan, error) {
	if rollback {
		have, err := reconcile.State(ctx, c, want.Needs())
		if err != nil {
			return nil, err
		}
		want = forRollback(want, have)
	}
	plan, err := reconcile.PlanWithPasswords(ctx, c, want, f.prune, f.Password)
	if err != nil {
		return nil, err
	}
	for _, name := range keepUndeclaredTopics(plan, want) {
		output.Fprintf(cmd.ErrOrStderr(), "topic %s is owned but not declared: to delete it, declare it with `delete: true`\n", name)
	}
	if rollback { // The topics that a later revision has created may have records by now, and a rollback is often automatic.
		plan.Topics = slices.DeleteFunc(plan.Topics, func(t declared.TopicChange) bool { return t.Action == declared.Delete })
	}
	return plan, nil
}

// awaitRegistrations returns an error if the plan places replicas while some brokers have never started, because those brokers would get none.
func awaitRegistrations(ctx context.Context, c *admin.Cluster, plan *declared.Plan, brokers int) error {
	if !slices.ContainsFunc(plan.Topics, func(t declared.TopicChange) bool { return t.Partitions != nil || t.Replicas != nil }) {
		return nil
	}
	registered, err := cluster.Registered(ctx, c)
	if err == nil && len(registered) < brokers {
		err = fmt.Errorf("only %d of %d brokers have registered", len(registered), brokers)
	}
	return err
}

// rollout returns the number of brokers, and whether any node's pod is outdated or not ready.
func (f *applyFlags) rollout(ctx context.Context) (brokers int, inProgress bool, err error) {
	for _, name := range []string{f.controllerSet, f.brokerSet} {
		if name == "" {
			continue
		}
		s, err := f.api.statefulSet(ctx, name)
		if err != nil {
			return 0, false, err
		}
		brokers = int(s.Spec.Replicas)
		inProgress = inProgress || s.Status.ObservedGeneration < s.Metadata.Generation || min(s.Status.UpdatedReplicas, s.Status.ReadyReplicas) < s.Spec.Replicas
	}
	return brokers, inProgress, nil
}

// isRollback reports whether the revision may be an earlier one. Only the hook of an upgrade proves that it is not, because a rollback can skip its hooks.
func (f *applyFlags) isRollback(ctx context.Context) (bool, error) {
	if f.upgradeConfigMap == "" {
		return false, nil
	}
	object, err := f.api.configMap(ctx, f.upgradeConfigMap)
	if errors.Is(err, errNotFound) {
		return true, nil
	}
	return object.Data["id"] != f.id, err
}

// password reads a user's password from its Secret.
func (f *applyFlags) password(ctx context.Context, u declared.UserChange) (string, error) {
	reference, found := strings.CutPrefix(u.Password, secretPrefix)
	if !found {
		return "", reconcile.NoPassword(fmt.Errorf("user %s needs a password: set its passwordSecret", u.Name))
	}
	name, key, _ := strings.Cut(reference, "/")
	var secret struct{ Data map[string][]byte }
	if err := f.api.getNamespaced(ctx, "/api/v1", "secrets", name, &secret); err != nil {
		return "", fmt.Errorf("the password of user %s: %w", u.Name, describe("Secret", name, err))
	}
	password := strings.TrimRight(string(secret.Data[key]), "\r\n")
	if password == "" {
		return "", fmt.Errorf("the password of user %s: the key %s of Secret %s is missing or empty", u.Name, key, name)
	}
	return password, nil
}
