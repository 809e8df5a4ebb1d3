package helm

import (
	"crypto/tls"
	"crypto/x509/pkix"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvorum/integration/kit/network"
	"kvorum/internal/testminio"
	"kvorum/internal/testtier"
)

// TestSeparateControllers runs a cluster with separate controllers, node ports, tiered storage and a console Ingress through a rolling update, the loss of
// volumes, and a reinstallation.
func TestSeparateControllers(t *testing.T) {
	testtier.Soak(t)
	k := newKubernetes(t)
	k.write("values.yaml", fmt.Appendf(nil, `
mode: separate
brokers: {replicas: 4}
external: {type: NodePort, firstNodePort: 31000}
console: {ingress: {host: ops.example.com}}
tls: {trustedCAConfigMap: trusted}
tieredStorage: {url: %q, credentialsSecret: s3}
config: {log.retention.check.interval.ms: 500, log.initial.task.delay.ms: 0, remote.log.manager.task.interval.ms: 500, kvorum.remote.copy.max.age.ms: 1000}
`, k.startBucket()))
	k.runNotes(k.sh(install + "-f values.yaml"))
	broker := func() *pod { return k.pod("kvorum-broker-100") }
	external := func() runner { return k.externalClient(k.address(broker().Spec.NodeName) + ":31000") }
	broker().checkBrokers(100, 101, 102, 103)
	k.produceOrders(external(), "payments")
	k.checkConsole(broker(), "/console/api/v1/topics", "payments")

	k.produceOrders(broker().exec, "tiered", "-c", "remote.storage.enable=true", "-c", "local.retention.ms=1000")
	k.until(func() error {
		if local, _ := filepath.Glob(k.path("claims/*/kvorum/tiered-*/00000000000000000000.log")); len(local) > 0 {
			return fmt.Errorf("%d first segments are still on the brokers' disks", len(local))
		}
		return nil
	})
	k.checkOrders(external(), "tiered")

	identity := "kubectl get secret/kvorum-ca secret/kvorum-raft-ca secret/kvorum-admin configmap/kvorum-identity -o jsonpath='{.items[*].data}'"
	before, old, replicas := k.sh(identity), broker(), broker().replicaCounts()
	k.sh(upgrade + `--set 'config.num\.partitions=7'`)
	k.awaitRollout()
	if now := broker().replicaCounts(); broker() == old || now != replicas {
		t.Errorf("the upgrade must restart the brokers and move no replica, but the counts went from %s to %s", replicas, now)
	}
	broker().kvorum("topic create seven")
	broker().kvorum("topic consume seven --partitions 6 --offset :end") // The partition exists only if the config has taken effect.

	k.sh("kubectl delete pvc/data-kvorum-controller-1 pod/kvorum-controller-1")
	k.awaitLog("kvorum-controller-1", "storage replace-controller")
	k.sh(upgrade + "--set controllers.replace=1")
	k.sh("kubectl wait --for condition=complete --timeout 5m job/kvorum-replace-1")
	k.sh(upgrade + "--set controllers.replace=null")
	k.sh("kubectl delete pvc/data-kvorum-broker-101 pod/kvorum-broker-101")
	k.awaitRollout()

	k.sh(upgrade + "--set brokers.replicas=3")
	k.awaitRollout()
	broker().checkBrokers(100, 101, 102)

	k.sh("helm uninstall kvorum --wait --cascade foreground")
	k.sh(install + "--wait -f values.yaml --set brokers.replicas=3")
	if k.sh(identity) != before {
		t.Error("the generated secrets or the cluster ID changed")
	}
	k.checkOrders(external(), "payments")
	k.checkOrders(external(), "tiered")
}

// startBucket starts an S3 server with HTTPS, creates the Secret "s3" and the ConfigMap "trusted" for it, and returns the bucket's URL.
func (k *kubernetes) startBucket() string {
	k.Helper()
	certificate := k.ca.Issue(k, pkix.Name{CommonName: "s3"}, time.Hour, net.ParseIP(k.network.Address(network.Outside)))
	address := k.expose(strings.TrimPrefix(testminio.Start(k), "http://"), &tls.Config{Certificates: []tls.Certificate{certificate}})
	k.sh("kubectl create configmap trusted --from-file=ca.crt=ca.pem")
	k.sh("kubectl create secret generic s3 --from-literal=AWS_ACCESS_KEY_ID=" + testminio.AccessKeyID +
		" --from-literal=AWS_SECRET_ACCESS_KEY=" + testminio.SecretAccessKey)
	return fmt.Sprintf("s3://%s/test?endpoint=https://%s&path-style=true&region=%s", testminio.Bucket, address, testminio.Region)
}

// replicaCounts describes the number of replicas on each broker.
func (p *pod) replicaCounts() (text string) {
	p.k.Helper()
	for _, b := range p.brokers() {
		text += fmt.Sprintf("%d:%d ", b.ID, b.Replicas)
	}
	return text
}
