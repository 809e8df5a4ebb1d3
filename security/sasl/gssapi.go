package sasl

import (
	"errors"

	"kvorum/security/kerberos"
)

// GSSAPI is a Kerberos exchange (RFC 4752). As on all Kafka servers, it negotiates no security layer. Integrity and encryption are left to TLS.
type GSSAPI struct {
	// Accept validates the client's first token and returns a response if the client requests mutual authentication. User maps a Kerberos principal to a
	// user name. Their errors are not sent to the client.
	Accept func(msg []byte) (answer []byte, c *kerberos.Context, err error)
	User   func(kerberos.Name) (string, error)

	context *kerberos.Context
	offered bool
}

// noSecurityLayer is the bit that selects neither integrity protection nor encryption.
const noSecurityLayer = 1

// Next implements Exchange.
func (g *GSSAPI) Next(msg []byte) (response []byte, identity *Identity, err error) {
	switch {
	case g.context == nil:
		response, g.context, err = g.Accept(msg)
		if err != nil || response != nil {
			return response, nil, err
		}
	case g.offered:
		identity, err = g.finish(msg)
		return nil, identity, err
	case len(msg) > 0:
		return nil, nil, &userError{errors.New("the client sent data before the server's security layer offer"), g.context.Client.String()}
	}
	g.offered = true
	return g.context.Sign([]byte{noSecurityLayer, 1, 0, 0}), nil, nil // the last three bytes are an unused maximum buffer size, with the value that Java sends
}

// finish handles the client's final message. As in Apache Kafka, it ignores the authorization ID.
func (g *GSSAPI) finish(msg []byte) (*Identity, error) {
	choice, err := g.context.Check(msg)
	if err == nil && (len(choice) == 0 || choice[0]&noSecurityLayer == 0) {
		err = errors.New("the client requested a GSSAPI security layer (integrity or confidentiality), which Kafka does not support")
	}
	user := ""
	if err == nil {
		user, err = g.User(g.context.Client)
	}
	if err != nil {
		return nil, &userError{err, g.context.Client.String()}
	}
	return &Identity{User: user}, nil
}
