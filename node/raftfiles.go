package node

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"kvorum/security/login"
	"kvorum/security/stores"
)

// raftFiles holds the TLS files of the Raft listener. If they change, they are reloaded for the next connection. Existing connections are not
// affected.
type raftFiles struct {
	certificate, key, ca string
	logger               *slog.Logger

	mu   sync.Mutex
	tls  *tls.Config
	from [3]fileStamp
}

// fileStamp identifies a version of a file, to detect changes.
type fileStamp struct {
	modified time.Time
	size     int64
}

func (f *raftFiles) stamps() (all [3]fileStamp) {
	for i, path := range []string{f.certificate, f.key, f.ca} {
		if info, err := os.Stat(path); err == nil {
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
	var err error
	f.tls, err = loadRaftTLS(f.certificate, f.key, f.ca)
	return f.tls, err
}

// current returns the TLS config for the current contents of the files. If they are invalid, for example because only one of two files has been
// replaced so far, it keeps the previous config.
func (f *raftFiles) current() *tls.Config {
	f.mu.Lock()
	defer f.mu.Unlock()
	from := f.stamps()
	if from == f.from {
		return f.tls
	}
	f.from = from
	next, err := loadRaftTLS(f.certificate, f.key, f.ca)
	if err != nil {
		f.logger.Warn("cannot reload the Raft certificates, keeping the previous ones", "error", err)
		return f.tls
	}
	f.tls = next
	f.logger.Info("reloaded the Raft certificates", "expires", validUntil(next))
	return next
}

// loadRaftTLS loads the Raft TLS config. Both sides of a connection must present a certificate signed by the controllers' dedicated CA.
func loadRaftTLS(certificateFile, keyFile, caFile string) (*tls.Config, error) {
	certificate, err := loadRaftKeyPair(certificateFile, keyFile)
	if err != nil {
		return nil, fmt.Errorf("load kvorum.raft.tls.certificate.file and key.file: %w", err)
	}
	pem, err := os.ReadFile(caFile)
	if err != nil {
		return nil, fmt.Errorf("load kvorum.raft.tls.ca.file: %w", err)
	}
	var parser stores.Parser
	pool, err := parser.Pool(pem, "")
	if err != nil {
		return nil, fmt.Errorf("load kvorum.raft.tls.ca.file: %s: %w", caFile, err)
	}
	login.WarnSkipped(caFile, parser.Skipped)
	return &tls.Config{
		Certificates: []tls.Certificate{certificate}, RootCAs: pool, ClientCAs: pool,
		ClientAuth: tls.RequireAndVerifyClientCert, MinVersion: tls.VersionTLS13,
	}, nil
}

// loadRaftKeyPair loads a PEM key with every usable certificate in certificateFile. During a CA rotation, the file can hold chains to both CAs.
func loadRaftKeyPair(certificateFile, keyFile string) (tls.Certificate, error) {
	chain, chainErr := os.ReadFile(certificateFile)
	key, keyErr := os.ReadFile(keyFile)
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
