package node

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/internal/filewait"
	"kvorum/security/expiry"
	"kvorum/security/login"
	"kvorum/security/stores"
)

// raftFiles holds the TLS files of the Raft listener. If they change, they are reloaded for the next connection. Existing connections are not
// affected.
type raftFiles struct {
	certificate, key, ca string
	logger               *slog.Logger

	mu   sync.Mutex
	from [3]fileStamp
	// failure is the reason that the current files are not in use, or nil.
	failure error
	// loaded is written under mu. Metrics read it without mu, which is held while the files are accessed.
	loaded atomic.Pointer[raftTLS]
}

// raftTLS is one version of the Raft TLS files.
type raftTLS struct {
	config       *tls.Config
	certificates expiry.Inventory
}

// fileStamp identifies a version of a file, to detect changes.
type fileStamp struct {
	modified time.Time
	size     int64
}

func (f *raftFiles) stamps() (all [3]fileStamp) {
	for i, path := range []string{f.certificate, f.key, f.ca} {
		if info, err := filewait.Stat(path); err == nil {
			all[i] = fileStamp{info.ModTime(), info.Size()}
		}
	}
	return all
}

// open loads the files for the first time.
func (f *raftFiles) open() (*tls.Config, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.from = f.stamps()
	first, err := loadRaftTLS(f.certificate, f.key, f.ca)
	if err != nil {
		return nil, err
	}
	f.loaded.Store(first)
	return first.config, nil
}

// current returns the TLS config for the current contents of the files. If they are invalid, for example because only one of two files has been
// replaced so far, it keeps the previous config.
func (f *raftFiles) current() *tls.Config {
	f.mu.Lock()
	defer f.mu.Unlock()
	from := f.stamps()
	if from == f.from {
		return f.loaded.Load().config
	}
	f.from = from
	next, err := loadRaftTLS(f.certificate, f.key, f.ca)
	if f.failure = err; err != nil {
		f.logger.Warn("cannot reload the Raft certificates, keeping the previous ones", "error", err)
		return f.loaded.Load().config
	}
	f.loaded.Store(next)
	f.logger.Info("reloaded the Raft certificates", "expires", next.certificates.ValidUntil())
	return next.config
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
		return tls.Certificate{}, err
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
