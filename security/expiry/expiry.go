// Package expiry decides which of a node's certificates and CAs need the operator's attention. Every component that loads a keystore or a truststore
// passes it to Inspect. The node logs the resulting problems and reports them to `kvorum cluster health`.
//
//kvorum:pure
package expiry

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"time"

	"kvorum/internal/kafka"
	"kvorum/internal/problem"
)

// WarningPeriod is how long before its expiry a certificate is reported.
const WarningPeriod = 30 * 24 * time.Hour

// Stores is the TLS material of one listener or client.
type Stores struct {
	Pairs   []tls.Certificate
	Trusted []*x509.Certificate
	// Keystore and Truststore name the file or config that holds Pairs and Trusted.
	Keystore, Truststore string
}

// entry is a certificate together with the store that holds it.
type entry struct {
	*x509.Certificate
	store   string
	trusted bool // the store is the truststore
	// optional is true for a CA in a chain that does not end in the truststore. Peers may have a path without it, as with a cross-signed root.
	optional bool
	// replaces is an earlier certificate of the same CA that is valid until this one becomes valid, or nil.
	replaces *x509.Certificate
}

// Inventory lists the certificates whose validity matters. It is immutable, and the zero value is empty.
type Inventory struct {
	leaves []entry
	// issuers are the CAs in the chains of the leaves.
	issuers []entry
	// others are the remaining trusted CAs, in the order of their expiry. The node cannot tell whether a peer still needs them.
	others []entry
}

// Inspect builds the chains of the key pairs. It omits a CA if the stores also hold a renewed certificate for that CA.
func Inspect(s Stores) (in Inventory) {
	var trusted []entry
	for _, c := range s.Trusted {
		trusted = append(trusted, entry{Certificate: c, store: s.Truststore, trusted: true})
	}
	for _, pair := range s.Pairs {
		candidates := slices.Clone(trusted)
		for _, raw := range pair.Certificate[1:] {
			if c, err := x509.ParseCertificate(raw); err == nil {
				candidates = append(candidates, entry{Certificate: c, store: s.Keystore})
			}
		}
		chain := longestLived([]entry{{Certificate: pair.Leaf, store: s.Keystore}}, candidates)
		for i := 1; i < len(chain); i++ {
			chain[i].optional = i > 1 && !chain[len(chain)-1].trusted // Every path needs the leaf's own issuer.
			if at := slices.IndexFunc(candidates, chain[i].continues); at >= 0 {
				chain[i].replaces = candidates[at].Certificate
			}
		}
		in.leaves, in.issuers = append(in.leaves, chain[0]), append(in.issuers, chain[1:]...)
	}
	used := slices.Concat(in.leaves, in.issuers)
	for _, c := range trusted {
		renewed := slices.ContainsFunc(trusted, func(other entry) bool { return c.sameIdentity(other) && other.NotAfter.After(c.NotAfter) })
		if !renewed && !slices.ContainsFunc(used, c.sameIdentity) {
			in.others = append(in.others, c)
		}
	}
	slices.SortStableFunc(in.others, byExpiry)
	return in
}

func (e entry) sameIdentity(other entry) bool {
	return bytes.Equal(e.RawSubject, other.RawSubject) && bytes.Equal(e.RawSubjectPublicKeyInfo, other.RawSubjectPublicKeyInfo)
}

func (e entry) continues(earlier entry) bool {
	return e.sameIdentity(earlier) && e.trusted == earlier.trusted && earlier.NotBefore.Before(e.NotBefore) && !earlier.NotAfter.Before(e.NotBefore)
}

func byExpiry(a, b entry) int { return a.NotAfter.Compare(b.NotAfter) }

// maxSignatureChecks limits the search for chains among cross-signed CAs, as crypto/x509 does.
const maxSignatureChecks = 100

// longestLived returns the best completion of a chain. Certificate.Verify cannot do this, because it returns nothing for a chain that has expired, or
// whose root only the peers have.
func longestLived(start, candidates []entry) (best []entry) {
	checks := 0
	for pending := [][]entry{start}; len(pending) > 0; pending = pending[1:] {
		chain, complete := pending[0], true
		last := chain[len(chain)-1]
		for _, c := range candidates {
			if last.trusted || !bytes.Equal(last.RawIssuer, c.RawSubject) || slices.ContainsFunc(chain, c.sameIdentity) {
				continue
			}
			if checks++; checks <= maxSignatureChecks && last.CheckSignatureFrom(c.Certificate) == nil {
				pending, complete = append(pending, append(slices.Clip(chain), c)), false
			}
		}
		if complete && (best == nil || better(chain, best)) {
			best = chain
		}
	}
	return best
}

// better prefers a chain that ends in the truststore, and then the chain whose CAs expire later. Both chains have a CA.
func better(a, b []entry) bool {
	if trusted := a[len(a)-1].trusted; trusted != b[len(b)-1].trusted {
		return trusted
	}
	return byExpiry(slices.MinFunc(a[1:], byExpiry), slices.MinFunc(b[1:], byExpiry)) > 0
}

// ValidUntil returns the time at which the first key pair or one of its CAs expires. There must be a key pair.
func (in Inventory) ValidUntil() time.Time {
	return slices.MinFunc(slices.Concat(in.leaves, in.issuers), byExpiry).NotAfter
}

// Use describes what a node needs the certificates for.
type Use struct {
	// Connections names what fails without a valid certificate, such as "connections between controllers".
	Connections string
	// Reload states how the node picks up a replaced certificate.
	Reload string
}

// Values of Use.Reload.
const (
	Automatic = "the node reloads the file automatically"
	OnRestart = "then restart the node"
)

// Listeners is the Use of a listener's stores. A node connects to other nodes with the same stores, and reports each certificate only once.
var Listeners = Use{"TLS connections of clients and nodes", Automatic}

// Raft is the Use of the stores of the Raft port.
var Raft = Use{"Raft connections between controllers", Automatic}

// Problems returns a warning for each certificate that expires soon, and a failure for each invalid certificate that the node is known to need.
func (in Inventory) Problems(node kafka.NodeID, use Use, now time.Time) (all []problem.Problem) {
	report := func(what, remedy string, e entry) {
		p, due := Check(fmt.Sprintf("%s of node %d", what, node), e.NotAfter, use, now)
		if now.Before(cmp.Or(e.replaces, e.Certificate).NotBefore) {
			p.Kind, p.Impact, due = problem.CertificateInvalid, "new "+use.Connections+" fail", true
			p.Summary = fmt.Sprintf("%s of node %d is not valid until %s UTC", what, node, e.NotBefore.UTC().Format(time.DateTime))
			remedy = "correct the node's clock, or replace the certificate"
		}
		if e.optional {
			p.Case, p.Impact = problem.PossiblyUnused, p.Impact+" if the peer needs this CA to verify the chain"
			remedy = "replace the CA in the certificate chain, or remove it if no peer needs it"
		}
		if due {
			p.Summary, p.Remedy = fmt.Sprintf("%s (%s in %s)", p.Summary, e.Subject, e.store), remedy+"; "+use.Reload
			all = append(all, p)
		}
	}
	for _, e := range in.leaves {
		report("the certificate", "renew the certificate and replace it", e)
	}
	for _, e := range in.issuers {
		report("the CA certificate", "add a new CA to every truststore, and replace the certificates that the old CA has issued", e)
	}
	return append(all, in.otherCAProblems(node, use, now)...)
}

// otherCAProblems returns only warnings. Public CA bundles contain CAs that expired long ago, so a warning ends WarningPeriod after the expiry, unless
// the truststore has no valid CA left.
func (in Inventory) otherCAProblems(node kafka.NodeID, use Use, now time.Time) (all []problem.Problem) {
	anchored := slices.ContainsFunc(in.issuers, func(e entry) bool { return e.trusted })
	for i, e := range in.others {
		p, due := Check(fmt.Sprintf("a trusted CA certificate of node %d", node), e.NotAfter, use, now)
		if lastCA := !anchored && i == len(in.others)-1; due && (lastCA || now.Sub(e.NotAfter) < WarningPeriod) {
			p.Case, p.Summary = problem.PossiblyUnused, fmt.Sprintf("%s (%s in %s)", p.Summary, e.Subject, e.store)
			p.Impact += " if this CA has issued the peer's certificate"
			p.Remedy = "replace the CA in the truststore, or remove it if no peer needs it; " + use.Reload
			all = append(all, p)
		}
	}
	return all
}

// Check describes a certificate of which only the expiry time is known, and reports whether it needs attention. The caller adds the remedy.
func Check(what string, notAfter time.Time, use Use, now time.Time) (p problem.Problem, due bool) {
	date, impact := notAfter.UTC().Format(time.DateOnly), "new "+use.Connections+" fail"
	if now.After(notAfter) {
		return problem.Problem{Kind: problem.CertificateInvalid, Summary: what + " expired on " + date, Impact: impact}, true
	}
	p = problem.Problem{Kind: problem.CertificateExpiring, Summary: what + " expires on " + date, Impact: "after that date, " + impact}
	return p, notAfter.Sub(now) < WarningPeriod
}

// ReloadProblems returns a warning if err, the result of the latest attempt to reload a store, is not nil.
func ReloadProblems(node kafka.NodeID, err error) []problem.Problem {
	if err == nil {
		return nil
	}
	return []problem.Problem{{
		Kind: problem.CertificateReloadFailed, Summary: fmt.Sprintf("node %d cannot reload its certificates: %v", node, err),
		Impact: "the node uses the previous certificates, but loses them if it restarts", Remedy: "restore or replace the file; " + Automatic,
	}}
}
