package node

import (
	"bytes"
	"fmt"

	"kvorum/internal/problem"
	"kvorum/metadatalog/image"
	"kvorum/security"
)

// ownPasswordCheck is the name of the check that monitorOwnPasswords registers.
const ownPasswordCheck = "own passwords"

// monitorOwnPasswords compares the SCRAM passwords with which this node connects to other nodes with the metadata, until stop is called. The node's sessions
// survive a change of its password, so nothing else would fail before the next connection.
func (n *running) monitorOwnPasswords(c *controllerRole, b *brokerRole) (stop func()) {
	metadata := metadataOf(c, b)
	n.dependencies.poll(ownPasswordCheck, func() (all []problem.Problem) {
		for listener, settings := range n.dialer.Settings {
			if mechanism, user, password, ok := settings.Password(); ok && isOutdated(metadata(), mechanism, user, password) {
				all = append(all, problem.OutdatedPassword(fmt.Sprintf("node %d", n.cfg.ID), user, listener))
			}
		}
		return all
	})
	return func() { n.dependencies.poll(ownPasswordCheck, func() []problem.Problem { return nil }) }
}

// isOutdated reports whether a user has a SCRAM credential for the mechanism that the password does not match. A node that lacks the credential has not
// loaded the metadata yet, or else has lost its sessions and reports that.
func isOutdated(im *image.Image, mechanism, user, password string) bool {
	for _, m := range []image.ScramMechanism{image.ScramSHA256, image.ScramSHA512} {
		if stored := im.ScramCredential(user, m); stored != nil && security.ScramMechanismName(m) == mechanism {
			own, err := security.ScramFromPassword(user, m, password, stored.Salt, int(stored.Iterations))
			return err != nil || !bytes.Equal(own.StoredKey, stored.StoredKey)
		}
	}
	return false
}
