//go:build processes

package helm

import (
	"testing"

	"kvorum/internal/testkit/testtier"
)

// TestChangingTheAdminPassword follows the manual's procedure for replacing the generated password.
func TestChangingTheAdminPassword(t *testing.T) {
	testtier.Soak(t)
	k := newKubernetes(t)
	k.sh(install + "--wait")
	first := k.pod("kvorum-broker-0")
	load := k.startLoad(first)
	k.createSecrets()
	load.StaysWritable("the change of the password", func() {
		first.kvorum("user password admin --password " + ownPassword)
		k.restartsAll(func() { k.sh(upgrade + "--set security.adminSecret=kafka-admin") })
	})
	first.checkBrokers(0, 1, 2)
	load.Verify()
}

const ownPassword = "a-long-password"

// createSecrets creates the Secrets kafka-ca, kafka-raft-ca and kafka-admin.
func (k *kubernetes) createSecrets() {
	k.Helper()
	k.sh("kvorum tls init")
	k.sh("kubectl create secret tls kafka-ca --cert authorities/ca.pem --key authorities/ca.key")
	k.sh("kubectl create secret tls kafka-raft-ca --cert authorities/raft-ca.pem --key authorities/raft-ca.key")
	k.sh("kubectl create secret generic kafka-admin --from-literal=password=" + ownPassword)
}
