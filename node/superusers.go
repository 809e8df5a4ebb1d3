package node

import (
	"log/slog"

	"kvorum/security/principal"
)

// warnOfSuperUserSpelling warns about super users that are certificate subjects in the spelling of OpenSSL or keytool.
func warnOfSuperUserSpelling(superUsers []string, logger *slog.Logger) {
	for _, user := range superUsers {
		if respelled, differs := principal.Respell(user); differs {
			logger.Warn("a principal in super.users matches no certificate under the default mapping rules; check it with `kvorum tls principal FILE`",
				"principal", user, "suggested", respelled)
		}
	}
}
