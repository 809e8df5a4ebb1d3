package node

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"

	"kvorum/internal/filewait"
	"kvorum/internal/reload"
	"kvorum/security/expiry"
	"kvorum/security/login"
	"kvorum/security/stores"
)

// raftFiles holds the TLS files of the Raft listener. Their health check reloads them, which does not affect existing connections.
type raftFiles struct {
	*reload.Value[raftTLS]
	logger *slog.Logger
}

// raftTLS is one version of the Raft TLS files.
type raftTLS struct {
	config       *tls.Config
	certificates expiry.Inventory
}

func openRaftFiles(certificate, key, ca string, logger *slog.Logger) (*raftFiles, error) {
	files, err := reload.Open(func(previous *raftTLS) (*raftTLS, error) {
		next, err := loadRaftTLS(certificate, key, ca)
		if err == nil && previous != nil {
			err = stores.CheckOwnCertificate(previous.config, next.config)
		}
		return next, err
	}, certificate, key, ca)
	return &raftFiles{files, logger}, err
}

// current returns the TLS config for the next connection.
func (f *raftFiles) current() *tls.Config { return f.Get().config }

// refresh reloads the files if they have changed. It returns an error for as long as they are unusable.
func (f *raftFiles) refresh() error {
	changed, err := f.Reload()
	if changed && err != nil {
		f.logger.Warn("cannot reload the Raft certificates, keeping the previous ones", "error", err)
	} else if changed {
		f.logger.Info("reloaded the Raft certificates", "expires", f.Get().certificates.ValidUntil())
	}
	return err
}

// loadRaftTLS loads the Raft TLS config. Both sides of a connection must present a certificate signed by the controllers' dedicated CA.
func loadRaftTLS(certificateFile, keyFile, caFile string) (*raftTLS, error) {
	certificate, err := loadRaftKeyPair(certificateFile, keyFile)
	if err != nil {
		return nil, fmt.Errorf("load kvorum.raft.tls.certificate.file and key.file: %w", err)
	}
	pem, err := filewait.ReadFile(caFile)
	if err != nil {
		return nil, fmt.Errorf("load kvorum.raft.tls.ca.file: %w", err)
	}
	var parser stores.Parser
	trusted, err := parser.Trusted(pem, "")
	if err != nil {
		return nil, fmt.Errorf("load kvorum.raft.tls.ca.file: %s: %w", caFile, err)
	}
	login.WarnSkipped(caFile, parser.Skipped)
	pairs, pool := []tls.Certificate{certificate}, stores.PoolOf(trusted)
	return &raftTLS{
		config:       &tls.Config{Certificates: pairs, RootCAs: pool, ClientCAs: pool, ClientAuth: tls.RequireAndVerifyClientCert, MinVersion: tls.VersionTLS13},
		certificates: expiry.Inspect(expiry.Stores{Pairs: pairs, Keystore: certificateFile, Trusted: trusted, Truststore: caFile}),
	}, nil
}

// loadRaftKeyPair loads a PEM key with every usable certificate in certificateFile. During a CA rotation, the file can hold chains to both CAs.
func loadRaftKeyPair(certificateFile, keyFile string) (tls.Certificate, error) {
	chain, chainErr := filewait.ReadFile(certificateFile)
	key, keyErr := filewait.ReadFile(keyFile)
	if err := errors.Join(chainErr, keyErr); err != nil {
		return tls.Certificate{}, err
	}
	pairs, err := new(stores.Parser).Inline(string(key), string(chain), "")
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("%s: %w", certificateFile, err)
	}
	var parser stores.Parser
	all, err := parser.Trusted(chain, "")
	login.WarnSkipped(certificateFile, parser.Skipped)
	pair := pairs[0]
	pair.Certificate = pair.Certificate[:1]
	for _, c := range all {
		if !c.Equal(pair.Leaf) {
			pair.Certificate = append(pair.Certificate, c.Raw)
		}
	}
	return pair, err
}
