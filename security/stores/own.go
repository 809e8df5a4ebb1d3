package stores

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
)

// OwnCertificateError means that changed stores would make nodes reject each other, because the truststore no longer accepts the node's own certificate.
type OwnCertificateError struct{ cause error }

// Error implements error.
func (e *OwnCertificateError) Error() string {
	return "the truststore would no longer accept the node's own certificate (" + e.cause.Error() +
		"); add a new CA before you replace the certificate, and remove the old CA afterward"
}

// Temporary reports that the same files can become acceptable, when a CA in them becomes valid or the previous certificate expires.
func (*OwnCertificateError) Temporary() bool { return true }

// CheckOwnCertificate returns an [*OwnCertificateError] if previous trusts its own certificates and next does not. Nodes normally have the same CAs, so
// other nodes would then reject this node, or this node would reject them.
//
// If previous does not trust its own certificates, any change is allowed. Its truststore may list only the peers' CAs, or a certificate has expired.
func CheckOwnCertificate(previous, next *tls.Config) error {
	if previous == nil || next == nil || verifyOwn(previous) != nil {
		return nil
	}
	err := verifyOwn(next)
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); err == nil || ok && invalid.Reason == x509.Expired && !invalid.Cert.IsCA {
		return nil // The truststore is not the cause, and the expiry checks report the certificate's dates.
	}
	return &OwnCertificateError{err}
}

// verifyOwn verifies the presented certificates against the trusted CAs, which are the system's if c has none.
func verifyOwn(c *tls.Config) error {
	for _, presented := range c.Certificates {
		o := x509.VerifyOptions{Roots: cmp.Or(c.ClientCAs, c.RootCAs), Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}
		for _, raw := range presented.Certificate[1:] {
			if intermediate, err := x509.ParseCertificate(raw); err == nil {
				o.Intermediates.AddCert(intermediate)
			}
		}
		if _, err := presented.Leaf.Verify(o); err != nil {
			return err
		}
	}
	return nil
}
