package node

import (
	"log/slog"

	"kvorum/config"
	"kvorum/listener/secure"
)

// CheckListenerFiles loads a listener's keystore, truststore, keytab and JWKS file as a starting node does. It opens no connections.
func CheckListenerFiles(l *config.Listener) (err error) {
	logger := slog.New(slog.DiscardHandler)
	if l.TLS != nil {
		_, err = secure.Open(l, logger)
	}
	if l.SASL != nil && err == nil {
		_, err = secure.OpenLogins(l, secure.CredentialSource{}, logger)
	}
	return err
}
