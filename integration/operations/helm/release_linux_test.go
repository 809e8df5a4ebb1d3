//go:build processes

package helm

import (
	"fmt"
	"strings"

	kube "kvorum/integration/kit/kubernetes"
)

const (
	chart   = "deploy/helm/kvorum"
	install = "helm install kvorum " + chart + " --timeout 8m "
	upgrade = "helm upgrade kvorum " + chart + " --timeout 8m --reset-then-reuse-values "
	// On a busy machine, Helm's own --wait has failed long before its timeout.
	uninstall = "helm uninstall kvorum && kubectl wait --for delete --timeout 8m pod -l kvorum/layout"

	bootstrapService = "kvorum." + namespace + ".svc:9092"
)

// awaitRollout waits until all pods are up to date and ready, no pod is terminating, and the scaling job is complete.
func (k *kubernetes) awaitRollout() {
	k.Helper()
	k.until(func() error {
		var objects struct {
			Items []struct {
				Kind     string
				Metadata struct {
					Name, DeletionTimestamp string
					Generation              int
					Labels                  map[string]string
				}
				Spec   struct{ Replicas int }
				Status struct{ ObservedGeneration, Replicas, ReadyReplicas, UpdatedReplicas, Succeeded int }
			}
		}
		k.get("statefulsets,jobs,pods -l app.kubernetes.io/name=kvorum", &objects)
		for _, o := range objects.Items {
			switch got, n := o.Status, o.Spec.Replicas; {
			case o.Kind == "StatefulSet" && (got.ObservedGeneration != o.Metadata.Generation || got.Replicas != n || got.ReadyReplicas != n || got.UpdatedReplicas != n):
				return fmt.Errorf("StatefulSet %s has status %+v", o.Metadata.Name, got)
			case o.Kind == "Job" && o.Metadata.Labels["app.kubernetes.io/component"] == "finish-scaling" && got.Succeeded == 0:
				return fmt.Errorf("job %s is not complete", o.Metadata.Name)
			case o.Kind == "Pod" && o.Metadata.DeletionTimestamp != "":
				return fmt.Errorf("pod %s is terminating", o.Metadata.Name)
			}
		}
		return nil
	})
}

// awaitLog waits until a container has logged want. source is an argument of `kubectl logs`, such as a pod, job/NAME or a label selector.
func (k *kubernetes) awaitLog(source, want string) {
	k.Helper()
	k.until(func() error {
		if text, err := k.try("kubectl logs --all-containers --ignore-errors --tail=-1 " + source + " 2>&1"); !strings.Contains(text, want) {
			return fmt.Errorf("the log of %s does not contain %q (failed: %t):\n%s", source, want, err != nil, text)
		}
		return nil
	})
}

// runNotes runs the commands that `helm install` prints, and returns their output. It omits `kubectl port-forward`, which does not exit.
func (k *kubernetes) runNotes(notes string) (output string) {
	k.Helper()
	for line := range strings.Lines(notes) {
		if strings.HasPrefix(line, "  ") && strings.Contains(line, "kubectl ") && !strings.Contains(line, "port-forward") {
			output += k.sh(strings.TrimSpace(line))
		}
	}
	return output
}

// startLoad creates a topic with replication factor 3 and a user, and starts the load as that user. The load trusts the CA that the commands in the pod trust.
// To change that, call k.application.Trust.
func (k *kubernetes) startLoad(p pod) *kube.Load {
	k.Helper()
	k.application = &kube.Application{Bootstrap: bootstrapService, User: "load", Password: "load-password"}
	k.application.Trust(k.clientCA(p))
	p.kvorum(fmt.Sprintf("topic create %s --partitions %d --replicas 3", kube.LoadTopic, kube.LoadPartitions))
	p.kvorum("user create load --password " + k.application.Password)
	p.kvorum("acl create --allow User:load --produce --consume topic:" + kube.LoadTopic + " group:load")
	return kube.StartLoad(k, k.ClientOptions(k.application)...)
}

// clientCA returns /etc/kvorum/ca.crt of a pod. It reads the volume on the node, because the image has no program that prints a file.
func (k *kubernetes) clientCA(p pod) string {
	k.Helper()
	return k.OnNode(p.node(), "cat /var/lib/kubelet/pods/"+p.uid()+"/volumes/kubernetes.io~projected/client/ca.crt")
}
