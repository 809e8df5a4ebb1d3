// Package tokens implements kafka-delegation-tokens for `kvorum compat`.
package tokens

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin/security"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/compat/java"
	"kvorum/cmd/kvorum/internal/compat/tool"
	"kvorum/cmd/kvorum/internal/env"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
)

// tokensTool implements kafka-delegation-tokens.sh (DelegationTokenCommand).
type tokensTool struct {
	tool.Base
	create, renew, expire, describe bool
	owners, renewers                []string
	life, renewal, expiry           int64
	hmac                            string
}

// Command returns the `kvorum compat kafka-delegation-tokens` command.
func Command() *cobra.Command {
	var t tokensTool
	cmd := t.Command("kafka-delegation-tokens", "Create, renew, expire and describe delegation tokens (kafka-delegation-tokens.sh)", "kvorum token",
		"  kvorum compat kafka-delegation-tokens --bootstrap-server broker1:9092 --command-config client.properties --create --max-life-time-period -1\n"+
			"  kvorum compat kafka-delegation-tokens --bootstrap-server broker1:9092 --command-config client.properties --describe", t.run)
	tool.Actions(cmd,
		tool.Action{Selected: &t.create, Name: "create", Help: "create a token"},
		tool.Action{Selected: &t.renew, Name: "renew", Help: "renew a token"},
		tool.Action{Selected: &t.expire, Name: "expire", Help: "expire a token"},
		tool.Action{Selected: &t.describe, Name: "describe", Help: "describe tokens"},
	)
	f := cmd.Flags()
	f.StringArrayVar(&t.owners, "owner-principal", nil, "owner of the token, such as User:orders")
	f.StringArrayVar(&t.renewers, "renewer-principal", nil, "additional principal that can renew the token")
	f.Int64Var(&t.life, "max-life-time-period", 0, "maximum lifetime in milliseconds, or -1 for the cluster's limit")
	f.Int64Var(&t.renewal, "renew-time-period", 0, "renewal period in milliseconds, or -1 for the cluster's default")
	f.Int64Var(&t.expiry, "expiry-time-period", 0, "milliseconds until the token expires, or -1 to expire it immediately")
	f.StringVar(&t.hmac, "hmac", "", "HMAC of the token, as a literal, file:PATH or env:NAME")
	cli.Must(cmd.MarkFlagRequired("command-config"))
	return cmd
}

// tokenOptions lists the required and the excluded options of each action.
var tokenOptions = []struct {
	action             string
	required, excluded []string
}{
	{"create", []string{"max-life-time-period"}, []string{"hmac", "renew-time-period", "expiry-time-period"}},
	{"renew", []string{"hmac", "renew-time-period"}, []string{"renewer-principal", "max-life-time-period", "expiry-time-period", "owner-principal"}},
	{"expire", []string{"hmac", "expiry-time-period"}, []string{"max-life-time-period", "renew-time-period", "owner-principal"}},
	{"describe", nil, []string{"renew-time-period", "max-life-time-period", "hmac", "expiry-time-period"}},
}

func checkTokenOptions(given func(string) bool) error {
	for _, o := range tokenOptions {
		if !given(o.action) {
			continue
		}
		for _, name := range o.required {
			if !given(name) {
				return exit.UsageError(fmt.Sprintf(`Missing required argument "[%s]"`, name))
			}
		}
		for _, name := range o.excluded {
			if given(name) {
				return exit.UsageError(fmt.Sprintf(`Option "[%s]" can't be used with option "[%s]"`, o.action, name))
			}
		}
	}
	return nil
}

func (t *tokensTool) run(ctx context.Context, cmd *cobra.Command) error {
	if err := checkTokenOptions(cmd.Flags().Changed); err != nil {
		return err
	}
	do := t.runDescribe
	switch {
	case t.create:
		do = t.runCreate
	case t.renew, t.expire:
		do = func(ctx context.Context) error { return t.runChange(ctx, cmd) }
	}
	err := do(ctx)
	if errors.As(err, new(*kerr.Error)) {
		text := java.Exception(err, nil)
		output.Fprintf(cmd.ErrOrStderr(), "%s\njava.util.concurrent.ExecutionException: %s\nCaused by: %s\n", text, text, text)
		return exit.SilentError{}
	}
	return err
}

func (t *tokensTool) runCreate(ctx context.Context) error {
	renewers, err := javaPrincipals(t.renewers)
	if err != nil {
		return err
	}
	owners, err := javaPrincipals(t.owners)
	if err != nil {
		return err
	}
	output.Fprintf(t.Out, "Calling create token operation with renewers :%s , max-life-time-period :%d\n", principalList(renewers), t.life)
	req := security.NewToken{Renewers: renewers, Life: java.Millis(t.life)}
	if len(owners) > 0 {
		req.Owner = owners[0]
	}
	created, err := security.CreateToken(ctx, t.Cluster, req)
	if err != nil {
		return err
	}
	output.Fprintf(t.Out, "Created delegation token with tokenId : %s\n", created.ID)
	t.print(created)
	return nil
}

// runChange renews or expires a token by its HMAC. The methods of admin take a token ID, and require permission to describe the token.
func (t *tokensTool) runChange(ctx context.Context, cmd *cobra.Command) error {
	hmac, err := cli.ReadSecret(env.Of(cmd), cmd.ErrOrStderr(), "--hmac", t.hmac)
	if err != nil {
		return err
	}
	raw, err := base64.StdEncoding.DecodeString(hmac)
	if err != nil {
		return exit.UsageError("--hmac is not in base64")
	}
	verb, change, by := "renew", t.Admin.RenewDelegationToken, t.renewal
	if t.expire {
		verb, change, by = "expire", t.Admin.ExpireDelegationToken, t.expiry
	}
	period := map[string]string{"renew": "renew-time-period", "expire": "expiry-time-period"}[verb]
	output.Fprintf(t.Out, "Calling %s token operation with hmac :%s , %s :%d\n", verb, hmac, period, by)
	until, err := change(ctx, raw, java.Millis(by))
	if err == nil {
		output.Fprintf(t.Out, "Completed %s operation. New expiry date : %s", verb, javaMinute(until))
	}
	return err
}

func (t *tokensTool) runDescribe(ctx context.Context) error {
	owners, err := javaPrincipals(t.owners)
	if err != nil {
		return err
	}
	if len(owners) == 0 {
		output.Fprintln(t.Out, "Calling describe token operation for current user.")
	} else {
		output.Fprintf(t.Out, "Calling describe token operation for owners: %s\n", principalList(owners))
	}
	found, err := security.Tokens(ctx, t.Cluster, owners...)
	if err != nil {
		return err
	}
	if len(owners) == 0 {
		found = nil // despite its message, the Apache Kafka tool sends an empty owner list, which matches no tokens
	}
	output.Fprintf(t.Out, "Total number of tokens : %d", len(found))
	t.print(found...)
	return nil
}

func (t *tokensTool) print(tokens ...security.Token) {
	const row = "\n%-15s %-30s %-15s %-15s %-25s %-15s %-15s %-15s\n"
	output.Fprintf(t.Out, row, "TOKENID", "HMAC", "OWNER", "REQUESTER", "RENEWERS", "ISSUEDATE", "EXPIRYDATE", "MAXDATE")
	for _, d := range tokens {
		output.Fprintf(t.Out, row, d.ID, base64.StdEncoding.EncodeToString(d.HMAC), d.Owner, d.Requester,
			principalList(d.Renewers), javaMinute(d.Issued), javaMinute(d.Expires), javaMinute(d.Ends))
	}
}

// javaMinute formats a time as the Apache Kafka tool does: in the local time zone, to the minute.
func javaMinute(t time.Time) string { return t.Local().Format("2006-01-02T15:04") }

func principalList(all []string) string { return "[" + strings.Join(all, ", ") + "]" }

func javaPrincipals(all []string) ([]string, error) {
	var found []string
	for _, text := range all {
		text = strings.TrimSpace(text)
		if err := java.CheckPrincipal(text); err != nil {
			return nil, err
		}
		found = append(found, text)
	}
	return found, nil
}
