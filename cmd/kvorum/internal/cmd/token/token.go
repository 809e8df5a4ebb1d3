// Package token implements `kvorum token`, which manages delegation tokens.
package token

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/security"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/output"
)

// Command returns the `kvorum token` command.
func Command() *cobra.Command {
	var flags connect.BrokerFlags
	cmd := &cobra.Command{
		Use: "token", Short: "Manage delegation tokens", Args: cobra.NoArgs, RunE: cli.NeedSubcommand,
		Long: "Manage delegation tokens. A client that authenticates with a token acts as the token's owner, for a\n" +
			"limited time. It uses SASL/SCRAM with the token ID as the user name.\n\n" +
			"The cluster must have delegation.token.secret.key set, and these commands must authenticate with a\n" +
			"password or a certificate.",
	}
	flags.Add(cmd)
	cmd.AddCommand(createCommand(&flags), listCommand(&flags), renewCommand(&flags), expireCommand(&flags))
	return cmd
}

// createdToken is a new token and its password, which only the create command prints.
type createdToken struct {
	security.Token
	Password string `json:"password"`
}

func createCommand(flags *connect.BrokerFlags) *cobra.Command {
	var n security.NewToken
	var dryRun bool
	var out output.Printer
	cmd := &cobra.Command{
		Use: "create", Short: "Create a delegation token and print its password", Args: cobra.NoArgs,
		Long: "Create a delegation token and print its password. The password is shown only once.\n\n" +
			"To authenticate with the token, set sasl.mechanism to SCRAM-SHA-256 or SCRAM-SHA-512, and:\n\n" +
			"  sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \\\n" +
			"    username=\"ID\" password=\"PASSWORD\" tokenauth=true;",
		Example: "  kvorum token create\n  kvorum token create --owner User:orders --renewer User:scheduler --life 48h -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			for _, p := range append([]string{n.Owner}, n.Renewers...) {
				if err := cli.CheckPrincipal(p); err != nil {
					return err
				}
			}
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				if dryRun {
					return checkCreate(ctx, cmd, c, &out, n)
				}
				t, err := security.CreateToken(ctx, c, n)
				if err != nil {
					return err
				}
				created := createdToken{t, base64.StdEncoding.EncodeToString(t.HMAC)}
				err = out.Print(cmd, created, [][]string{
					{"token", t.ID}, {"password", created.Password}, {"owner", t.Owner}, {"expires", output.Time(t.Expires)}, {"renewable until", output.Time(t.Ends)},
				})
				return connect.AwaitBrokers(ctx, cmd, c, err)
			})
		},
	}
	cmd.Flags().StringVar(&n.Owner, "owner", "", "principal that the token acts as (default: the caller)")
	cmd.Flags().StringArrayVar(&n.Renewers, "renewer", nil, "principal other than the owner that can renew and expire the token (repeatable)")
	cmd.Flags().DurationVar(&n.Life, "life", 0, "maximum lifetime, including renewals (default: delegation.token.max.lifetime.ms)")
	cli.AddDryRun(cmd, &dryRun)
	out.Add(cmd)
	return cmd
}

// checkCreate is the dry run of the create command. Kafka has no validate-only mode for tokens, but it rejects a request to list them for the same
// reasons: tokens are disabled, or the connection is not authenticated with a password or a certificate.
func checkCreate(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, out *output.Printer, n security.NewToken) error {
	if _, err := security.Tokens(ctx, c); err != nil {
		return err
	}
	name := "token for " + cmp.Or(n.Owner, "the caller")
	if !out.IsTable() {
		return out.Print(cmd, []output.Result{{Name: name, Action: "create", DryRun: true}}, nil)
	}
	return output.ReportResult(cmd, true, "create", "", []string{name})
}

// checkChange is the dry run of the renew and expire commands.
func checkChange(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, id string) error {
	tokens, err := security.Tokens(ctx, c)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(tokens, func(t security.Token) bool { return t.ID == id }) {
		return fmt.Errorf("token %s not found, or you are not authorized to describe it: list the tokens with `kvorum token list`", id)
	}
	return output.ReportResult(cmd, true, cmd.Name(), "", []string{id})
}

// reportExpiry prints the new expiry time of a token.
func reportExpiry(cmd *cobra.Command, id string, until time.Time) error {
	err := output.ReportResult(cmd, false, cmd.Name(), "expires "+output.Time(until), []string{id})
	output.RecordDetails(cmd, map[string]time.Time{"expires": until})
	return err
}

func listCommand(flags *connect.BrokerFlags) *cobra.Command {
	var owners []string
	var out output.Printer
	cmd := &cobra.Command{
		Use: "list [TOKEN]...", Short: "List delegation tokens, without their passwords",
		Example: "  kvorum token list\n  kvorum token list --owner User:orders -o json",
		RunE: func(cmd *cobra.Command, ids []string) error {
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				tokens, err := security.Tokens(ctx, c, owners...)
				if err == nil {
					tokens, err = cli.SelectNamed("token", tokens, ids, func(t security.Token) string { return t.ID })
				}
				if err != nil {
					return err
				}
				rows := [][]string{{"TOKEN", "OWNER", "RENEWERS", "EXPIRES", "RENEWABLE UNTIL"}}
				for _, t := range tokens {
					rows = append(rows, []string{t.ID, t.Owner, output.OrDash(strings.Join(t.Renewers, " ")), output.Time(t.Expires), output.Time(t.Ends)})
				}
				return out.PrintOr(cmd, "no tokens found that this principal can describe", tokens, rows)
			})
		},
	}
	cmd.Flags().StringArrayVar(&owners, "owner", nil, "list only tokens owned by this principal (repeatable)")
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

func renewCommand(flags *connect.BrokerFlags) *cobra.Command {
	var by time.Duration
	var dryRun bool
	cmd := &cobra.Command{
		Use: "renew TOKEN", Short: "Renew a delegation token", Args: cobra.ExactArgs(1),
		Example: "  kvorum token renew xVhSAnuJTFmOaWmhcTWeDw\n  kvorum token renew xVhSAnuJTFmOaWmhcTWeDw --by 12h",
		RunE: func(cmd *cobra.Command, ids []string) error {
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				if dryRun {
					return checkChange(ctx, cmd, c, ids[0])
				}
				until, err := security.RenewToken(ctx, c, ids[0], by)
				if err != nil {
					return err
				}
				return reportExpiry(cmd, ids[0], until)
			})
		},
	}
	cmd.Flags().DurationVar(&by, "by", 0, "renewal period, from now (default: delegation.token.expiry.time.ms)")
	cli.AddDryRun(cmd, &dryRun)
	output.AddResults(cmd)
	return cmd
}

func expireCommand(flags *connect.BrokerFlags) *cobra.Command {
	var after time.Duration
	var dryRun bool
	cmd := &cobra.Command{
		Use: "expire TOKEN", Short: "Expire a delegation token, immediately or after a delay", Args: cobra.ExactArgs(1),
		Example: "  kvorum token expire xVhSAnuJTFmOaWmhcTWeDw\n  kvorum token expire xVhSAnuJTFmOaWmhcTWeDw --after 10m",
		RunE: func(cmd *cobra.Command, ids []string) error {
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				if dryRun {
					return checkChange(ctx, cmd, c, ids[0])
				}
				if err := cli.ConfirmOnCluster(ctx, cmd, c, "Expire delegation token "+ids[0]); err != nil {
					return err
				}
				until, err := security.ExpireToken(ctx, c, ids[0], after)
				if err != nil {
					return err
				}
				return connect.AwaitBrokers(ctx, cmd, c, reportExpiry(cmd, ids[0], until))
			})
		},
	}
	cmd.Flags().DurationVar(&after, "after", 0, "delay before the token expires (default: immediately)")
	cli.AddDryRun(cmd, &dryRun)
	cli.AddYes(cmd, nil)
	output.AddResults(cmd)
	return cmd
}
