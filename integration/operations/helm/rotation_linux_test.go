//go:build processes

package helm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"kvorum/internal/testkit/testtier"
)

const ownCAs = "--set tls.caSecret=kafka-ca,tls.raftCASecret=kafka-raft-ca "

// putCAs writes the Secrets of both CAs. The keys come from the first directory, and tls.crt has the certificates from all directories.
func (k *kubernetes) putCAs(dirs ...string) {
	k.Helper()
	for _, ca := range []string{"ca", "raft-ca"} {
		k.write("bundle.pem", k.caBundle(ca, dirs...))
		k.sh(fmt.Sprintf("kubectl create secret generic kafka-%[1]s --type kubernetes.io/tls --from-file tls.crt=bundle.pem "+
			"--from-file tls.key=%[2]s/authorities/%[1]s.key --dry-run=client -o yaml | kubectl apply -f -", ca, dirs[0]))
	}
}

func (k *kubernetes) caBundle(ca string, dirs ...string) (bundle string) {
	k.Helper()
	for _, dir := range dirs {
		bundle += strings.TrimSpace(k.Must("cat "+dir+"/authorities/"+ca+".pem")) + "\n"
	}
	return bundle
}

// awaitOnlyCAsOf waits until every node trusts only the CAs in a directory. A node removes the old CAs last, so its certificates are then new too.
func (k *kubernetes) awaitOnlyCAsOf(dir string) {
	k.Helper()
	for name := range strings.FieldsSeq(k.field("pods -l kvorum/layout", ".items[*].metadata.name")) {
		p := k.pod(name)
		config := "/var/lib/kubelet/pods/" + p.uid() + "/volumes/kubernetes.io~empty-dir/config/"
		for ca := range strings.FieldsSeq(k.OnNode(p.node(), "cd "+config+" && ls *ca.crt")) {
			want := strings.TrimSpace(k.caBundle(strings.TrimSuffix(ca, ".crt"), dir))
			k.until(func() error {
				if got := strings.TrimSpace(k.OnNode(p.node(), "cat "+config+ca)); got != want {
					return fmt.Errorf("%s of %s is\n%s\nwant\n%s", ca, name, got, want)
				}
				return nil
			})
		}
	}
}

// TestGeneratedCAsAreRotatedUnderLoad follows the manual: it moves the generated CAs to the user's Secrets, and then replaces both without a restart.
func TestGeneratedCAsAreRotatedUnderLoad(t *testing.T) {
	testtier.Soak(t)
	k := newKubernetes(t)
	k.sh(install + "--wait")
	first := k.pod("kvorum-broker-0")
	load := k.startLoad(first)
	k.sh("mkdir -p old/authorities && kvorum tls init --dir next")
	for _, ca := range []string{"ca", "raft-ca"} {
		k.write("old/authorities/"+ca+".pem", k.secret("kvorum-"+ca, "tls.crt"))
		k.write("old/authorities/"+ca+".key", k.secret("kvorum-"+ca, "tls.key"))
	}
	k.putCAs("old")
	load.StaysWritable("the move to the user's Secrets", func() { k.restartsAll(func() { k.sh(upgrade + ownCAs) }) })

	pods := k.podUIDs()
	k.application.Trust(k.caBundle("ca", "old", "next"))
	load.StaysWritable("the rotation", func() {
		k.putCAs("next", "old")
		for id := range 3 {
			k.awaitLog(fmt.Sprint("kvorum-broker-", id), "listener CA: replaced the node's certificate")
		}
		k.putCAs("next")
		k.awaitOnlyCAsOf("next")
	})
	if !slices.Equal(pods, k.podUIDs()) {
		t.Error("the rotation restarted a pod")
	}
	k.application.Trust(k.caBundle("ca", "next"))
	load.StaysWritable("a restart with the new CAs", func() {
		k.sh("kubectl delete pod kvorum-broker-1")
		k.awaitRollout()
	})
	first.checkBrokers(0, 1, 2)
	load.Verify()
}

// TestCAsAreReplacedInPlace replaces both CAs without a bundle, as a secret store does, and restarts pods before the other pods have seen the change.
func TestCAsAreReplacedInPlace(t *testing.T) {
	testtier.Soak(t)
	k := newKubernetes(t)
	k.sh("for dir in first second third; do kvorum tls init --dir $dir; done")
	k.putCAs("first")
	k.sh(install + ownCAs + "--set mode=separate --wait")
	broker := k.pod("kvorum-broker-100")
	load := k.startLoad(broker)
	k.application.Trust(k.caBundle("ca", "first", "second", "third"))

	load.StaysWritable("the restart of one broker and one controller", func() {
		k.putCAs("second")
		k.sh("kubectl delete pod kvorum-broker-102 kvorum-controller-2")
		broker.kvorum("topic list")
		broker.kvorum("cluster brokers --as-node")
		k.awaitRollout()
		k.awaitOnlyCAsOf("second")
	})
	broker.checkBrokers(100, 101, 102)

	load.StaysWritable("a rolling restart", func() {
		k.putCAs("third")
		k.restartsAll(func() { k.sh("kubectl rollout restart statefulset") })
		k.awaitOnlyCAsOf("third")
	})
	broker.checkBrokers(100, 101, 102)
	load.Verify()
}
