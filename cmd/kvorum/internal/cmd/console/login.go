package console

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/env"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/config"
	"kvorum/security/login"
	"kvorum/security/oidc"
)

// loginFlags holds the user authentication flags of `kvorum console`.
type loginFlags struct {
	mechanisms []string
	parameters []string
	provider   oidc.Settings
}

func (l *loginFlags) add(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringSliceVar(&l.mechanisms, "login", nil, "require users to log in with their Kafka credentials, and apply their ACLs; `MECHANISMS` is a "+
		"comma-separated list of "+strings.Join(login.Passwords, ", ")+", OAUTHBEARER")
	f.Lookup("login").NoOptDefVal = strings.Join(login.Passwords, ",")
	f.StringVar(&l.provider.Issuer, "oauth-issuer", "", "`URL` of the OpenID Connect provider, for OAUTHBEARER login")
	f.StringVar(&l.provider.Client, "oauth-client", "", "OAuth client `ID` of the console")
	f.StringVar(&l.provider.Secret, "oauth-secret", "", "OAuth client secret, as file:PATH or env:NAME (omit for a public client)")
	f.StringVar(&l.provider.Scope, "oauth-scope", "", "space-separated OAuth scopes to request in addition to openid")
	f.StringArrayVar(&l.parameters, "oauth-parameter", nil, "additional authorization request parameter, as NAME=VALUE, such as audience=kafka (repeatable)")
	f.StringVar(&l.provider.Trusted, "oauth-ca", "", "`FILE` with the CA certificates that verify the provider (default: the system trust store)")
}

// resolve validates the flags and returns the OIDC provider, or nil if none is configured.
func (l *loginFlags) resolve(cmd *cobra.Command) (*oidc.Provider, error) {
	known := append(slices.Clone(login.Passwords), config.OAuthBearer)
	for _, m := range l.mechanisms {
		if !slices.Contains(known, m) {
			return nil, exit.UsageError(fmt.Sprintf("invalid --login mechanism %s: must be one of %s", m, strings.Join(known, ", ")))
		}
	}
	if l.provider.Issuer == "" {
		for _, name := range []string{"oauth-client", "oauth-secret", "oauth-scope", "oauth-parameter", "oauth-ca"} {
			if cmd.Flags().Changed(name) {
				return nil, exit.UsageError("--" + name + " requires --oauth-issuer")
			}
		}
		if slices.Contains(l.mechanisms, config.OAuthBearer) {
			return nil, exit.UsageError("--login=OAUTHBEARER requires --oauth-issuer and --oauth-client")
		}
		return nil, nil
	}
	if l.provider.Client == "" {
		return nil, exit.UsageError("--oauth-issuer requires --oauth-client, the console's OAuth client ID")
	}
	if !slices.Contains(l.mechanisms, config.OAuthBearer) {
		l.mechanisms = append(l.mechanisms, config.OAuthBearer)
	}
	var err error
	if l.provider.Parameters, err = config.ParseAuthorizationParameters(l.parameters); err != nil {
		return nil, exit.UsageError("--oauth-parameter: " + err.Error())
	}
	if l.provider.Secret != "" {
		if l.provider.Secret, err = cli.ReadSecret(env.Of(cmd), cmd.ErrOrStderr(), "--oauth-secret", l.provider.Secret); err != nil {
			return nil, err
		}
	}
	provider, err := oidc.New(l.provider)
	if err != nil {
		return nil, fmt.Errorf("--oauth-issuer: %w", err)
	}
	return provider, nil
}
