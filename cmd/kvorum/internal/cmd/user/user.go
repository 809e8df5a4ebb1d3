// Package user implements `kvorum user`, which manages SCRAM credentials.
package user

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/failure"
	"kvorum/admin/security"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/env"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
)

// Command returns the `kvorum user` command.
func Command() *cobra.Command {
	var flags connect.BrokerFlags
	cmd := &cobra.Command{
		Use: "user", Short: "Manage SASL/SCRAM users", Args: cobra.NoArgs, RunE: cli.NeedSubcommand,
		Long: "Manage SASL/SCRAM users, whose credentials are stored in the cluster metadata. A user's principal is\n" +
			"User:NAME. Grant it permissions with `kvorum acl`.",
	}
	flags.Add(cmd)
	cmd.AddCommand(createCommand(&flags), listCommand(&flags), passwordCommand(&flags), deleteCommand(&flags))
	return cmd
}

// newPassword holds the flags for setting a password.
type newPassword struct {
	password   string
	generate   bool
	mechanisms []string
	iterations int32
	dryRun     bool
}

func (n *newPassword) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&n.password, "password", "", "password source, as file:PATH or env:NAME (default: prompt for it)")
	flags.BoolVar(&n.generate, "generate", false, "generate a random password and print it once")
	flags.Int32Var(&n.iterations, "iterations", 0, "SCRAM iteration count, from 4096 to 16384; more resist brute force better (default: 4096, or the current one)")
	cmd.MarkFlagsMutuallyExclusive("password", "generate")
	cli.AddDryRun(cmd, &n.dryRun)
	output.AddResults(cmd)
}

// read generates the password, reads it from its source, or prompts for it. A dry run does not prompt, and only warns of a password that is
// unavailable, because a pipeline often previews a change without its secrets.
func (n *newPassword) read(cmd *cobra.Command, user string) (string, error) {
	password, err := n.obtain(cmd, user)
	if n.dryRun && err == nil && n.password != "" && password == "" {
		err = errors.New("the password is empty")
	}
	if n.dryRun && err != nil {
		output.Fprintln(cmd.ErrOrStderr(), "warning: the real change would fail:", err)
		return "", nil
	}
	return password, err
}

func (n *newPassword) obtain(cmd *cobra.Command, user string) (string, error) {
	switch {
	case n.generate:
		return rand.Text(), nil
	case cmd.Flags().Changed("password") && n.password == "":
		return "", exit.UsageError("--password must not be empty") // probably an unset shell variable
	case n.password != "":
		return cli.ReadSecret(env.Of(cmd), cmd.ErrOrStderr(), "--password", n.password)
	case n.dryRun:
		return "", nil
	}
	first, err := cli.PromptSecret(cmd.ErrOrStderr(), "--password", "new password for "+user)
	if err != nil {
		return "", err
	}
	again, err := cli.PromptSecret(cmd.ErrOrStderr(), "--password", "confirm password")
	if err == nil && first != again {
		err = errors.New("passwords do not match: no changes made")
	}
	return first, err
}

// The range of SCRAM iterations that Kafka accepts.
const minIterations, maxIterations = 4096, 16384

// check makes the checks of a dry run. Kafka cannot validate a credential without storing it.
func (n *newPassword) check() error {
	if n.iterations != 0 && (n.iterations < minIterations || n.iterations > maxIterations) {
		return exit.UsageError(fmt.Sprintf("invalid --iterations %d: must be between %d and %d", n.iterations, minIterations, maxIterations))
	}
	for _, mechanism := range n.mechanisms {
		if !slices.Contains(Mechanisms, mechanism) {
			return exit.UsageError(fmt.Sprintf("invalid --mechanism %s: must be %s", mechanism, strings.Join(Mechanisms, " or ")))
		}
	}
	return nil
}

// set runs change, or makes the checks of a dry run, and prints the result. change returns the past tense of what it did.
func (n *newPassword) set(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, user, password, would string, change func() (string, error)) error {
	if n.dryRun {
		if err := n.check(); err != nil {
			return err
		}
		connect.WarnUnlessMayAlter(ctx, cmd, c)
		return output.ReportResult(cmd, true, would, "", []string{user})
	}
	done, err := change()
	if err != nil {
		return err
	}
	if err := output.ReportResult(cmd, false, would, done, []string{user}); err != nil {
		return err
	}
	switch {
	case !n.generate:
	case output.Structured(cmd):
		output.RecordDetails(cmd, map[string]string{"password": password})
	default:
		output.Fprintf(cmd.OutOrStdout(), "password: %s\n", password)
	}
	return connect.AwaitBrokers(ctx, cmd, c, nil)
}

// Mechanisms lists the supported SCRAM mechanisms.
var Mechanisms = []string{"SCRAM-SHA-256", "SCRAM-SHA-512"}

func createCommand(flags *connect.BrokerFlags) *cobra.Command {
	var n newPassword
	cmd := &cobra.Command{
		Use: "create USER", Short: "Create a SCRAM user", Args: cobra.ExactArgs(1),
		Example: "  kvorum user create orders                                # prompts for the password\n" +
			"  kvorum user create orders --generate\n" +
			"  kvorum user create orders --password=file:orders.password --mechanism SCRAM-SHA-512",
		RunE: func(cmd *cobra.Command, names []string) error {
			user := names[0]
			if name, ok := strings.CutPrefix(user, "User:"); ok {
				return exit.UsageError(fmt.Sprintf("%s is the principal of user %s: specify only the user name, %s", user, name, name))
			}
			password, err := n.read(cmd, user)
			if err != nil {
				return err
			}
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				users, err := security.Users(ctx, c, user)
				if err != nil {
					return err
				}
				if len(users) > 0 {
					return fmt.Errorf("user %s already exists: change the password with `kvorum user password`", user)
				}
				connect.NoteInheritedACLs(ctx, cmd, c, user)
				return n.set(ctx, cmd, c, user, password, "create", func() (string, error) {
					return "created", security.SetPassword(ctx, c, user, password, n.mechanisms, n.iterations)
				})
			})
		},
	}
	n.add(cmd)
	cmd.Flags().StringSliceVar(&n.mechanisms, "mechanism", Mechanisms, "SCRAM mechanisms to create credentials for")
	return cmd
}

func passwordCommand(flags *connect.BrokerFlags) *cobra.Command {
	var n newPassword
	var endSessions bool
	cmd := &cobra.Command{
		Use: "password USER", Short: "Change a user's password", Args: cobra.ExactArgs(1),
		Long: "Change a user's password. The previous password stops working immediately for new connections.\n" +
			"kvorum closes the connections that used it after kvorum.sasl.password.change.grace.ms (15 minutes),\n" +
			"or immediately with --end-sessions. Connections between nodes stay open. Apache Kafka closes none.",
		Example: "  kvorum user password orders\n  kvorum user password orders --password=env:PASSWORD\n" +
			"  kvorum user password orders --generate --end-sessions    # the password has leaked",
		RunE: func(cmd *cobra.Command, names []string) error {
			password, err := n.read(cmd, names[0])
			if err != nil {
				return err
			}
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				users, err := security.Users(ctx, c, names[0])
				if err != nil {
					return err
				}
				if len(users) == 0 {
					return fmt.Errorf("user %s not found: create it with `kvorum user create`", names[0])
				}
				if endSessions && n.dryRun {
					if err := security.CheckEndSessions(ctx, c); err != nil {
						return err
					}
				}
				if err := cli.ConfirmOnCluster(ctx, cmd, c, "Replace the password of user "+names[0]); err != nil {
					return err
				}
				return n.set(ctx, cmd, c, names[0], password, "change the password", func() (string, error) {
					changed, err := security.ChangePassword(ctx, c, users[0], password, security.PasswordChange{Iterations: n.iterations, EndSessions: endSessions})
					switch {
					case !changed && endSessions:
						return "sessions ended, but the password is unchanged and still valid", err
					case !changed:
						return "password unchanged", err
					}
					return "password changed", err
				})
			})
		},
	}
	n.add(cmd)
	cmd.Flags().BoolVar(&endSessions, "end-sessions", false, "close the user's connections immediately instead of after the grace period")
	cli.AddYes(cmd, nil)
	return cmd
}

func listCommand(flags *connect.BrokerFlags) *cobra.Command {
	var out output.Printer
	cmd := &cobra.Command{
		Use: "list [USER]...", Short: "List SCRAM users",
		Example: "  kvorum user list\n  kvorum user list orders -o json",
		RunE: func(cmd *cobra.Command, names []string) error {
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				users, err := existingUsers(ctx, c, names...)
				if err != nil {
					return err
				}
				rows := [][]string{{"USER", "MECHANISM", "ITERATIONS"}}
				for _, u := range users {
					for _, cred := range u.Credentials {
						rows = append(rows, []string{u.Name, cred.Mechanism, output.Decimal(int64(cred.Iterations))})
					}
				}
				return out.PrintOr(cmd, "no users found", users, rows)
			})
		},
	}
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

func deleteCommand(flags *connect.BrokerFlags) *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use: "delete USER...", Short: "Delete SCRAM users", Args: cobra.MinimumNArgs(1),
		Long: "Delete SCRAM users, and list the ACLs that remain for them. kvorum closes a deleted user's connections\n" +
			"and revokes its delegation tokens. Apache Kafka does neither, so also run `kvorum acl delete` there.",
		Example: "  kvorum user delete orders --dry-run\n  kvorum user delete orders",
		RunE: func(cmd *cobra.Command, names []string) error {
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				if dryRun {
					connect.WarnUnlessMayAlter(ctx, cmd, c)
				} else if err := confirmDelete(ctx, cmd, c, names); err != nil {
					return err
				}
				failed := failure.Failures{}
				for _, name := range names {
					if err := deleteUser(ctx, c, name, dryRun); err != nil {
						failed[name] = err
					}
				}
				var err error
				if len(failed) > 0 {
					err = failed
				}
				if err = output.ReportEach(cmd, dryRun, "delete", "deleted", names, err); dryRun || len(failed) == len(names) {
					return err
				}
				for _, name := range names {
					if failed[name] == nil {
						connect.NoteRemainingACLs(ctx, cmd, c, name)
					}
				}
				return connect.AwaitBrokers(ctx, cmd, c, err)
			})
		},
	}
	cli.AddDryRun(cmd, &dryRun)
	cli.AddYes(cmd, nil)
	output.AddResults(cmd)
	return cmd
}

// confirmDelete asks for confirmation on a terminal, after it has checked that the users exist.
func confirmDelete(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, names []string) error {
	if !cli.Prompts(cmd) {
		return nil
	}
	if _, err := existingUsers(ctx, c, names...); err != nil {
		return err
	}
	return cli.ConfirmOnCluster(ctx, cmd, c, "Delete "+cli.Named("user", names))
}

func deleteUser(ctx context.Context, c *admin.Cluster, name string, dryRun bool) error {
	if !dryRun {
		return security.DeleteUser(ctx, c, name)
	}
	_, err := existingUsers(ctx, c, name)
	return err
}

// existingUsers returns the named users, or all users if there are no names. A user that does not exist is an error.
func existingUsers(ctx context.Context, c *admin.Cluster, names ...string) ([]security.User, error) {
	users, err := security.Users(ctx, c, names...)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if !slices.ContainsFunc(users, func(u security.User) bool { return u.Name == name }) {
			return nil, fmt.Errorf("user %s not found: list the users with `kvorum user list`", name)
		}
	}
	return users, nil
}
