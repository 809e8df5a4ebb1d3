//go:build processes

package helm

import (
	"slices"
	"strings"
	"testing"

	"kvorum/integration/kit/manual"
	"kvorum/internal/testkit/testtier"
)

// followManual runs the commands of the given blocks in a section of the maintenance page, and returns their output. replacements has pairs of a
// placeholder and its value.
func (k *kubernetes) followManual(heading string, blocks []int, replacements ...string) (output string) {
	k.Helper()
	section := manual.Read(k, "docs/operate/kubernetes-maintenance.md").Section(k, heading)
	for _, i := range blocks {
		for _, command := range section[i].Commands {
			output += k.sh(strings.NewReplacer(replacements...).Replace(command.Line))
		}
	}
	return output
}

// TestDeadNode follows the manual after a node has failed together with its volumes.
func TestDeadNode(t *testing.T) {
	testtier.Soak(t)
	k := newKubernetes(t)
	k.sh(install + "--wait")
	first, lost := k.pod("kvorum-broker-0"), k.pod("kvorum-broker-1")
	load, node, volume := k.startLoad(first), lost.node(), k.field("pvc/data-"+lost.name, ".spec.volumeName")
	load.NoWriteFails("the failure", func() { k.PowerOff(node) })
	load.StaysWritable("the replacement", func() {
		k.sh("kubectl wait --for condition=Ready=Unknown --timeout 5m node/" + node)
		k.followManual("Dead Kubernetes node", []int{0, 1}, "NODE", node, "POD", lost.name)
		k.PowerOn(node)
		k.followManual("Dead Kubernetes node", []int{2}, "NODE", node)
		k.awaitRollout()
		first.checkBrokers(0, 1, 2)
	})
	if k.field("pvc/data-"+lost.name, ".spec.volumeName") == volume {
		t.Error("the pod still has its old volume")
	}
	load.Verify()
}

// customImage builds the image custom:1 as the manual's Dockerfile does, with busybox as the base.
const customImage = `mkdir image && cd image && for program in busybox kvorum; do path=$(command -v $program) && install -D $path root/usr/bin/$program &&
	for library in $(ldd $path 2> /dev/null | grep -o '/[^ ]*'); do install -D $library root$library; done; done &&
	install -D /dev/null root/etc/kafka/docker/server.properties && tar -C root -cf layer.tar . &&
	echo '{"architecture": "'$(dpkg --print-architecture)'", "os": "linux", "config": {"Env": ["PATH=/usr/bin"], "Entrypoint": ["/usr/bin/kvorum"]},
		"rootfs": {"type": "layers", "diff_ids": ["sha256:'$(openssl sha256 -r layer.tar | cut -c 1-64)'"]}}' > config.json &&
	echo '[{"Config": "config.json", "RepoTags": ["custom:1"], "Layers": ["layer.tar"]}]' > manifest.json && tar -cf ../custom.tar *.json layer.tar`

// TestPlatformProcedures runs with the IDs that OpenShift assigns, and then expands a volume, changes the base image and finalizes a feature.
func TestPlatformProcedures(t *testing.T) {
	testtier.Soak(t)
	k := newKubernetes(t)
	k.write("openshift.yaml", "podSecurityContext: {runAsUser: null, runAsGroup: null, fsGroup: null}")
	if out := k.sh("helm template kvorum " + chart + " -f openshift.yaml"); strings.Contains(out, "runAsUser") || strings.Contains(out, `"fsGroup"`) {
		t.Errorf("the values for OpenShift leave an ID in the pods")
	}
	k.sh(install + "--wait --set podSecurityContext.runAsUser=1000650000,podSecurityContext.runAsGroup=0,podSecurityContext.fsGroup=1000650000")
	first := k.pod("kvorum-broker-0")
	load := k.startLoad(first)

	load.StaysWritable("the expansion", func() {
		before := k.podUIDs()
		k.sh(`kubectl patch storageclass local -p '{"allowVolumeExpansion": true}'`) // The request is accepted, but no driver resizes a local volume.
		k.followManual("Expand the volumes", []int{0, 1}, "POD", first.name)
		k.awaitRollout()
		if size := k.field("statefulset/kvorum-broker", ".spec.volumeClaimTemplates[0].spec.resources.requests.storage"); size != "200Gi" {
			t.Errorf("new brokers get a volume of %s", size)
		}
		if !slices.Equal(k.podUIDs(), before) {
			t.Error("the expansion restarted a pod")
		}
	})

	k.Must(customImage)
	for _, node := range nodes {
		k.OnNode(node, "ctr -n k8s.io images import "+k.Home+"/custom.tar")
	}
	load.StaysWritable("the change of the image", func() {
		k.restartsAll(func() { k.sh(upgrade + "--set image.repository=custom --set-string image.tag=1") })
	})

	load.StaysWritable("the change of a feature level", func() {
		first.kvorum("cluster features downgrade transaction.version=1 --execute")
		if out := k.followManual("Finalize the feature levels", []int{0}); !strings.Contains(out, "transaction.version") {
			t.Errorf("the commands did not raise transaction.version:\n%s", out)
		}
	})
	k.followManual("Safe stops", []int{0}, "POD", first.name)
	load.Verify()
}
