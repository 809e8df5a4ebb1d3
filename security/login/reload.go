package login

import (
	"maps"

	"kvorum/internal/reload"
)

// StoreFiles returns the paths of the keystore and the truststore in a client's properties. Either may be empty.
func StoreFiles(properties map[string]string) []string {
	return []string{properties["ssl.keystore.location"], properties["ssl.truststore.location"]}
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
	properties = maps.Clone(properties)
	latest, err := reload.Open(func(*Settings) (*Settings, error) { return FromProperties(properties) }, StoreFiles(properties)...)
	if err != nil {
		return nil, err
	}
	s := *latest.Get()
	s.latest = latest
	return &s, nil
}

// reloaded returns the settings for the current certificate files, or s unless it comes from NewReloading.
func (s *Settings) reloaded() *Settings {
	if s.latest == nil {
		return s
	}
	_, _ = s.latest.Reload() // The previous certificates stay in use.
	return s.latest.Get()
}
