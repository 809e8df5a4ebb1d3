package tls

import (
	"fmt"

	"github.com/spf13/cobra"

	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/env"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/bounded/readall"
	"kvorum/security/login"
	"kvorum/security/principal"
	"kvorum/security/stores"
)

// certificatePrincipal is the principal of a client that authenticates with a certificate.
type certificatePrincipal struct {
	Principal string `json:"principal"`
	Subject   string `json:"subject"`
}

func principalCommand() *cobra.Command {
	var rulesText, password, keyPassword string
	var out output.Printer
	cmd := &cobra.Command{
		Use: "principal FILE", Short: "Print the principal of a client certificate", Args: cobra.ExactArgs(1),
		Long: "Print the principal of a certificate, exactly as ACLs and super.users must spell it. OpenSSL and\n" +
			"keytool print subjects in other forms.\n\n" +
			"FILE is a PEM or DER certificate, a PEM chain, or a PKCS#12 or JKS keystore. If the listener sets\n" +
			"ssl.principal.mapping.rules, pass the same rules with --rules.",
		Example: "  kvorum tls principal orders.pem\n" +
			"  kvorum tls principal orders.p12 --password env:STORE_PASSWORD -o json\n" +
			"  kvorum tls principal orders.pem --rules 'RULE:^CN=([^,]+).*$/$1/,DEFAULT'\n" +
			"  kvorum acl create --allow \"$(kvorum tls principal orders.pem)\" --produce topic:orders",
		RunE: func(cmd *cobra.Command, args []string) error {
			rules, err := principal.ParseRules(rulesText)
			if err != nil {
				return exit.UsageError("invalid --rules: " + err.Error())
			}
			if password != "" {
				if password, err = cli.ReadSecret(env.Of(cmd), cmd.ErrOrStderr(), "--password", password); err != nil {
					return err
				}
			}
			if keyPassword == "" {
				keyPassword = password
			} else if keyPassword, err = cli.ReadSecret(env.Of(cmd), cmd.ErrOrStderr(), "--key-password", keyPassword); err != nil {
				return err
			}
			found, err := principalsInFile(args[0], password, keyPassword, rules)
			if err != nil {
				return err
			}
			var rows [][]string // The table has no header, so that a script can pass the output to another command.
			for _, p := range found {
				rows = append(rows, []string{p.Principal})
			}
			return out.Print(cmd, found, rows)
		},
	}
	cmd.Flags().StringVar(&rulesText, "rules", "DEFAULT", "the listener's ssl.principal.mapping.rules")
	cmd.Flags().StringVar(&password, "password", "", "keystore password, as file:PATH or env:NAME")
	cmd.Flags().StringVar(&keyPassword, "key-password", "", "key password, as file:PATH or env:NAME (default: the keystore password)")
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

// principalsInFile returns the principals of the leaf certificates in a file.
func principalsInFile(file, password, keyPassword string, rules principal.Rules) (found []certificatePrincipal, err error) {
	content, err := readall.File(file)
	if err != nil {
		return nil, err
	}
	var parser stores.Parser
	leaves, err := parser.Leaves(content, password, keyPassword)
	if stores.IsIncorrectPassword(err) {
		return nil, fmt.Errorf("%s: %w: specify it with --password, and use --key-password if the key has its own", file, err)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	login.WarnSkipped(file, parser.Skipped)
	for _, leaf := range leaves {
		subject, err := principal.Subject(leaf.RawSubject)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		name, ok := rules.Name(subject)
		if !ok {
			return nil, fmt.Errorf("no rule matches the subject %q, so a node would reject the certificate: add a matching rule or DEFAULT", subject)
		}
		found = append(found, certificatePrincipal{"User:" + name, subject})
	}
	return found, nil
}
