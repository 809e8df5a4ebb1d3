package login

import (
	"crypto/tls"
	"maps"
	"sync"

	"kvorum/internal/filewait"
)

// Stamps identifies the versions of a client's keystore and truststore files, so that changes can be detected.
type Stamps [2]stamp

// stamp identifies a version of a file by modification time and size. The times also change when Kubernetes swaps the directory.
type stamp struct{ changed, bytes int64 }

// StampsOf returns the Stamps of the files in a client's properties.
func StampsOf(properties map[string]string) (out Stamps) {
	for i, key := range []string{"ssl.keystore.location", "ssl.truststore.location"} {
		if info, err := filewait.Stat(properties[key]); err == nil { // a temporarily missing file is picked up later
			out[i] = stamp{info.ModTime().UnixNano(), info.Size()}
		}
	}
	return out
}

// ReloadStores returns settings with the current keystore and truststore. They share the SASL mechanism of s, and thereby its token or tickets.
func (s *Settings) ReloadStores(properties map[string]string) (*Settings, error) {
	if s.tls == nil {
		return s, nil
	}
	next := &Settings{sasl: s.sasl}
	if err := next.configureTLS(trimmed(properties)); err != nil {
		return nil, err
	}
	return next, nil
}

// NewReloading is like FromProperties for long-running clients. Each new connection uses the current contents of the certificate files. If they cannot be
// loaded, the previous certificates stay in use.
func NewReloading(properties map[string]string) (*Settings, error) {
	files := StampsOf(properties)
	s, err := FromProperties(properties)
	if err == nil && s.tls != nil {
		s.reloader = &reloader{properties: maps.Clone(properties), files: files, tls: s.tls}
	}
	return s, err
}

type reloader struct {
	properties map[string]string

	mu    sync.Mutex
	files Stamps // as of the last load
	tls   *tls.Config
}

// current returns the TLS configuration for the current files. If r is nil, it returns once.
func (r *reloader) current(once *tls.Config) *tls.Config {
	if r == nil {
		return once
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if files := StampsOf(r.properties); files != r.files {
		r.files = files
		if next, err := FromProperties(r.properties); err == nil {
			r.tls = next.tls
		}
	}
	return r.tls
}
