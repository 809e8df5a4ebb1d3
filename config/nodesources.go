package config

import (
	"errors"
	"strings"

	"kvorum/config/jaas"
)

// Sources holds what a node's properties can refer to.
type Sources struct {
	Providers ProviderFactory
	// JAAS is the JAAS file, or nil if there is none.
	JAAS jaas.File
}

// LoadNode is like ParseNode, but resolves placeholders and takes missing JAAS configs from the JAAS file.
func LoadNode(properties Properties, s Sources) (*Node, error) {
	resolved, r, err := properties.Resolve(s.Providers)
	if len(r.invalid) > 0 {
		return nil, errors.Join(r.invalid...)
	}
	if err != nil {
		return nil, err
	}
	n, err := parseNodeWith(resolved, s.JAAS)
	if err != nil {
		return nil, r.RedactError(err)
	}
	n.Resolver = r
	return n, nil
}

// IsJAAS reports whether name is the JAAS config of one mechanism of a listener.
func IsJAAS(name string) bool { return strings.HasSuffix(name, "."+jaasKey) }

// useJAASFile sets the JAAS config of a listener's mechanism from the JAAS file, unless a property sets it (JaasContext.loadServerContext).
func (p *nodeParser) useJAASFile(listener, mechanism string) {
	key := ownKey(listener, mechanism, jaasKey)
	if login, ok := p.jaasFile.Server(listener, mechanism); ok && !p.set(key) {
		p.layers.Static[key], p.lines[key] = login.Line(), 0
	}
}
