package kubernetes

import (
	"crypto/x509"
	"fmt"
	"slices"
	"time"

	"kvorum/security/stores"
)

// rotationStep is the next change that brings a pod's stores closer to the Secret. The steps happen in the order of their values, and each one is safe
// whichever step the other pods have reached.
type rotationStep int

const (
	trustNewCAs rotationStep = iota
	replaceCertificate
	removeOldCAs
	rotationDone
)

// rotationState is all that the next step depends on. It comes from files, so a restarted container resumes the rotation.
type rotationState struct {
	secret  caSecret
	own     *x509.Certificate
	trusted []*x509.Certificate
}

// peerPort is the result of a TLS handshake with a port of a running node.
type peerPort struct {
	address string
	// presented is the node's certificate.
	presented *x509.Certificate
	// rejection is nil if the node has accepted a certificate from the Secret's CA.
	rejection error
}

// next returns the step that is due.
func (s rotationState) next() rotationStep {
	switch {
	case len(without(s.secret.trusted, s.trusted)) > 0:
		return trustNewCAs
	case !s.secret.signer.Signed(s.own) || !slices.Equal(s.own.RawIssuer, s.secret.signer.Certificate.RawSubject),
		!s.own.NotAfter.Equal(s.secret.signer.Certificate.NotAfter): // The CA was renewed with the same key.
		return replaceCertificate
	case len(without(s.trusted, s.secret.trusted)) > 0:
		return removeOldCAs
	}
	return rotationDone
}

// blocker returns the reason that a step would disconnect the pod from a running node, or nil.
func (s rotationState) blocker(step rotationStep, peers []peerPort, now time.Time) error {
	for _, p := range peers {
		switch {
		case step == replaceCertificate && p.rejection != nil:
			return fmt.Errorf("the node at %s does not accept the new CA yet (it never will if its pod is Terminating)", p.address)
		case step == removeOldCAs && verifies(p.presented, s.trusted, now) && !verifies(p.presented, s.secret.trusted, now):
			return fmt.Errorf("the node at %s still has a certificate from the old CA", p.address)
		}
	}
	return nil
}

func verifies(c *x509.Certificate, trusted []*x509.Certificate, now time.Time) bool {
	_, err := c.Verify(x509.VerifyOptions{Roots: stores.PoolOf(trusted), CurrentTime: now})
	return err == nil
}

// without returns the certificates of all that are not in others.
func without(all, others []*x509.Certificate) []*x509.Certificate {
	return slices.DeleteFunc(slices.Clone(all), func(c *x509.Certificate) bool { return slices.ContainsFunc(others, c.Equal) })
}
