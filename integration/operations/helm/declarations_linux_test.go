//go:build processes

package helm

import (
	"slices"
	"strings"
	"testing"

	"kvorum/internal/testkit/testtier"
)

const (
	waitForJobs = "--wait --wait-for-jobs "
	applyJobs   = "-l app.kubernetes.io/component=apply"
)

// declare writes values that declare the topics and one user, and prune all others. It returns the flag with the values.
func (k *kubernetes) declare(topics string) string {
	k.Helper()
	k.write("declared.yaml", `apply:
  prune: true
  declarations:
    owns: {topics: ["*"], users: ["*"]}
    topics: `+topics+`
    users: {billing: {passwordSecret: {name: billing}}}
    acls: [{allow: "User:billing", produce: ["topic:orders"]}]
`)
	return "--values declared.yaml "
}

// TestDeclarationsFollowHelmRevisions covers mistakes, a changed password, a rollback and pruning.
func TestDeclarationsFollowHelmRevisions(t *testing.T) {
	testtier.Soak(t)
	k := newKubernetes(t)
	first := k.pod("kvorum-broker-0")
	setPassword := func(password string) {
		k.sh("kubectl create secret generic billing --from-literal password=" + password + " --dry-run=client -o yaml | kubectl apply -f -")
	}
	produceAs := func(password string) string {
		return "echo a | " + first.cli() + "topic produce orders -b " + bootstrapService + " -X tls.ca=/etc/kvorum/ca.crt -X user=billing -X pass=" + password
	}
	helmUpgrade := "helm upgrade kvorum " + chart + " --timeout 8m " // Each values file is complete.

	setPassword("first-password")
	k.rejected(install+k.declare("{orders: {partitons: 2}}"), "partitons")
	k.awaitRollout() // The mistake does not keep the cluster from starting.
	pods := k.podUIDs()
	k.sh(helmUpgrade + waitForJobs + k.declare("{orders: {partitions: 2, configs: {retention.ms: 604800000000}}}")) // revision 2
	k.sh(produceAs("first-password"))

	k.rejected(helmUpgrade+k.declare("{orders: {}, wide: {replicas: 4}}"), "wide")
	setPassword("second-password")
	k.sh(helmUpgrade + waitForJobs + k.declare("{orders: {partitions: 4, configs: {retention.ms: 3600000}}, payments: {}}"))
	k.sh(produceAs("second-password"))
	k.rejected(produceAs("first-password"), "authentication failed")

	k.sh("helm rollback kvorum 2 --no-hooks --timeout 8m " + waitForJobs)
	if out := first.kvorum("export"); !strings.Contains(out, "payments") || !strings.Contains(out, "604800000000") || !strings.Contains(out, "partitions: 4") {
		t.Errorf("the rollback must restore the retention, and keep the later topic and partitions:\n%s", out)
	}
	k.sh(helmUpgrade + waitForJobs + k.declare("{orders: {}}"))
	first.kvorum("topic describe payments") // Pruning deletes no topic.
	k.sh(helmUpgrade + waitForJobs + k.declare("{orders: {}, payments: {delete: true}}"))
	if out := first.kvorum("export"); strings.Contains(out, "payments") || !strings.Contains(out, "admin") {
		t.Errorf("the upgrade must delete the topic, but not prune the user admin:\n%s", out)
	}
	first.kvorum("topic create payments")
	k.sh("helm rollback kvorum --timeout 8m " + waitForJobs)
	k.sh("helm rollback kvorum --timeout 8m " + waitForJobs) // This returns to the revision of the last upgrade.
	first.kvorum("topic describe payments")
	if !slices.Equal(pods, k.podUIDs()) {
		t.Error("a change of the declarations restarted a pod")
	}
	if out := k.Must("helm get all kvorum; kubectl get configmaps,jobs -o yaml; kubectl logs --tail=-1 " + applyJobs); strings.Contains(out, "second-password") {
		t.Error("the password is visible outside its Secret")
	}

	// The topic is rejected until the broker from the same upgrade has started.
	k.sh(helmUpgrade + "--set brokers.replicas=4 " + k.declare("{orders: {}, wide: {replicas: 4}}"))
	k.awaitLog(applyJobs, "topic wide: created")
}

func TestDeclarationsWorkWithKubectlInAnUnsecuredCluster(t *testing.T) {
	testtier.Soak(t)
	k := newKubernetes(t)
	k.sh("kvorum tls init")
	k.putCAs(".")
	for _, topic := range []string{"orders", "payments"} {
		k.sh("kubectl delete job -l 'app.kubernetes.io/component in (finish-scaling,rollout,apply)'")
		k.sh("helm template kvorum " + chart + " -n " + namespace + " --no-hooks --set security.enabled=false,clusterId=hG3xW7bqRkKq2m0yN5vUsA " + ownCAs +
			"--set apply.declarations.topics." + topic + ".partitions=3 | kubectl apply -f -")
		k.sh("kubectl wait --for condition=complete --timeout 8m job " + applyJobs)
	}
	k.pod("kvorum-broker-0").kvorum("topic describe orders payments") // Without apply.prune, the first topic remains.
}
