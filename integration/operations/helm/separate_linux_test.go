//go:build processes

package helm

import (
	"errors"
	"fmt"
	"testing"
	"time"

	kube "kvorum/integration/kit/kubernetes"
	"kvorum/internal/testkit/testminio"
	"kvorum/internal/testkit/testtier"
)

// TestSeparateControllers runs a cluster with separate controllers, node ports, tiered storage and a console Ingress through a rolling update, the loss of
// volumes, and a reinstallation.
func TestSeparateControllers(t *testing.T) {
	testtier.Soak(t)
	k := newKubernetes(t)
	k.write("values.yaml", fmt.Sprintf(`
mode: separate
brokers: {replicas: 4}
external: {type: NodePort, firstNodePort: 31000}
console: {ingress: {host: ops.example.com}}
networkPolicy: {httpNamespaces: [ingress-nginx]}
tls: {trustedCAConfigMap: trusted}
tieredStorage: {url: %q, credentialsSecret: s3}
config: {log.retention.check.interval.ms: 500, log.initial.task.delay.ms: 0, remote.log.manager.task.interval.ms: 500, kvorum.remote.copy.max.age.ms: 1000}
`, k.startBucket()))
	k.runNotes(k.sh(install + "-f values.yaml"))
	first := k.pod("kvorum-broker-100")
	load, external := k.startLoad(first), k.externalClient(k.field("pod/"+first.name, ".status.hostIP")+":31000")
	first.checkBrokers(100, 101, 102, 103)
	k.produceOrders(external, "payments")
	k.checkConsole("kvorum-console."+namespace+".svc:9404", "/console/api/v1/topics", "payments")

	k.produceOrders(first.client, "tiered", "-c remote.storage.enable=true -c local.retention.ms=1000")
	if k.firstSegments("payments") == "" {
		t.Fatal("the volumes have no segment of a topic without tiering")
	}
	k.until(func() error {
		if local := k.firstSegments("tiered"); local != "" {
			return errors.New("first segments are still on the brokers' disks: " + local)
		}
		return nil
	})
	k.checkOrders(external, "tiered")

	identity := "kubectl get secret/kvorum-ca secret/kvorum-raft-ca secret/kvorum-admin configmap/kvorum-identity -o jsonpath='{.items[*].data}'"
	before, replicas := k.sh(identity), first.replicaCounts()
	load.StaysWritable("the upgrade", func() { k.restartsAll(func() { k.sh(upgrade + `--set 'config.num\.partitions=7'`) }) })
	if now := first.replicaCounts(); now != replicas {
		t.Errorf("the upgrade must move no replica, but the counts went from %s to %s", replicas, now)
	}
	first.kvorum("topic create seven")
	first.kvorum("topic consume seven --partitions 6 --offset :end") // The partition exists only if the config has taken effect.

	load.StaysWritable("the loss of a controller's volume", func() {
		k.sh("kubectl delete pvc/data-kvorum-controller-1 pod/kvorum-controller-1")
		k.awaitRollout()
		first.awaitHealth()
	})
	// The value is no longer needed, but values.yaml documents it, so a script may wait for its job.
	k.sh(upgrade + "--set controllers.replace=1")
	k.sh("kubectl wait --for condition=complete --timeout 5m job/kvorum-replace-1")
	k.sh(upgrade + "--set controllers.replace=null")
	load.StaysWritable("the loss of a broker's volume", func() {
		k.sh("kubectl delete pvc/data-kvorum-broker-101 pod/kvorum-broker-101")
		k.awaitRollout()
		first.awaitHealth()
	})
	load.StaysWritable("the scale-down", func() {
		k.sh(upgrade + "--set brokers.replicas=3")
		k.awaitRollout()
	})
	first.checkBrokers(100, 101, 102)

	load.During("the reinstallation", func() {
		k.sh(uninstall)
		k.sh(install + "--wait -f values.yaml --set brokers.replicas=3")
	})
	if k.sh(identity) != before {
		t.Error("the generated secrets or the cluster ID changed")
	}
	k.checkOrders(external, "payments")
	k.checkOrders(external, "tiered")
	load.Verify()
}

// startBucket starts MinIO with HTTPS, creates the Secret "s3" and the ConfigMap "trusted" for it, and returns the bucket's URL.
func (k *kubernetes) startBucket() string {
	k.Helper()
	_, err := k.try("command -v minio")
	testtier.Needs(k, "minio, which `.ci/run tools` installs", err)
	ca := k.newCA("s3")
	pair, err := ca.Issue("s3", []string{kube.HubAddress}, time.Now(), time.Hour)
	k.must(err)
	key, err := pair.KeyPEM()
	k.must(err)
	k.Must("mkdir -p minio/certs minio/data/" + testminio.Bucket) // MinIO serves each top-level directory as a bucket.
	k.write("minio/certs/public.crt", string(pair.CertificatePEM()))
	k.write("minio/certs/private.key", string(key))
	k.write("minio/ca.crt", string(ca.CertificatePEM()))
	address := kube.HubAddress + ":9000"
	k.sh("MINIO_UPDATE=off MINIO_BROWSER=off MINIO_ROOT_USER=" + testminio.AccessKeyID + " MINIO_ROOT_PASSWORD=" + testminio.SecretAccessKey +
		" minio server --certs-dir minio/certs --address " + address + " minio/data &> minio/log &")
	k.sh("kubectl create configmap trusted --from-file=minio/ca.crt")
	k.sh("kubectl create secret generic s3 --from-literal=AWS_ACCESS_KEY_ID=" + testminio.AccessKeyID +
		" --from-literal=AWS_SECRET_ACCESS_KEY=" + testminio.SecretAccessKey)
	k.until(func() error {
		_, err := k.try("grep API: minio/log || { cat minio/log; false; }")
		return err
	})
	return fmt.Sprintf("s3://%s/test?endpoint=https://%s&path-style=true&region=%s", testminio.Bucket, address, testminio.Region)
}

// firstSegments lists the segments of a topic on the volumes that start at offset 0.
func (k *kubernetes) firstSegments(topic string) (paths string) {
	k.Helper()
	for _, node := range nodes {
		paths += k.OnNode(node, "find /var/volumes -ignore_readdir_race -path '*/"+topic+"-*/00000000000000000000.log'")
	}
	return paths
}

// replicaCounts describes the number of replicas on each broker.
func (p pod) replicaCounts() (text string) {
	p.k.Helper()
	for _, b := range p.brokers() {
		text += fmt.Sprintf("%d:%d ", b.ID, b.Replicas)
	}
	return text
}
