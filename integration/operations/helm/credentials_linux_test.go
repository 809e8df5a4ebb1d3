package helm

import (
	"testing"

	"kvorum/internal/testtier"
)

// TestReplacingGeneratedSecrets follows the manual's procedures for changing the admin's password and replacing the CAs.
func TestReplacingGeneratedSecrets(t *testing.T) {
	testtier.Soak(t)
	k := newKubernetes(t)
	k.sh(install + "--wait")
	k.produceOrders(k.pod("kvorum-broker-0").exec, "orders")
	k.createSecrets()

	k.pod("kvorum-broker-0").kvorum("user password admin --password " + ownPassword)
	k.sh(upgrade + "--set security.adminSecret=kafka-admin")
	k.awaitRollout()
	k.checkOrders(k.pod("kvorum-broker-0").exec, "orders")

	k.sh(upgrade + "--set tls.caSecret=kafka-ca,tls.raftCASecret=kafka-raft-ca")
	k.sh("kubectl delete pod -l app.kubernetes.io/instance=kvorum,kvorum/layout")
	k.awaitRollout()
	k.checkOrders(k.pod("kvorum-broker-0").exec, "orders")
}

const ownPassword = "a-long-password"

// createSecrets creates the Secrets kafka-ca, kafka-raft-ca and kafka-admin.
func (k *kubernetes) createSecrets() {
	k.Helper()
	k.sh(k.binary + ` tls init &&
		kubectl create secret tls kafka-ca --cert authorities/ca.pem --key authorities/ca.key &&
		kubectl create secret tls kafka-raft-ca --cert authorities/raft-ca.pem --key authorities/raft-ca.key &&
		kubectl create secret generic kafka-admin --from-literal=password=` + ownPassword)
}
