package cli

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/security/principal"
)

// CheckPrincipal rejects a principal without a type or a name, because it would never match a client.
func CheckPrincipal(p string) error {
	if kind, name, _ := strings.Cut(p, ":"); p != "" && (kind == "" || name == "") {
		return exit.UsageError(fmt.Sprintf("invalid principal %q: use User:%s", p, cmp.Or(strings.Trim(p, ":"), "NAME")))
	}
	return nil
}

// WarnOfSubjectSpelling warns about principals that look like certificate subjects, but are not spelled as nodes spell them. Such a principal is
// not an error, because a mapping rule or a SASL user name can have any form.
func WarnOfSubjectSpelling(cmd *cobra.Command, principals []string) {
	for _, given := range principals {
		if respelled, differs := principal.Respell(given); differs {
			output.Fprintf(cmd.ErrOrStderr(), "warning: %s matches no certificate under the default mapping rules; use %s, "+
				"or print the exact principal with `kvorum tls principal FILE`\n", given, output.ShellQuote(respelled))
		}
	}
}
