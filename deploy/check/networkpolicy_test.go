package check

import (
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/labels"
)

// admits reports whether a policy in the namespace kafka lets a pod connect to a port.
func admits(t *testing.T, policy *networkingv1.NetworkPolicy, namespace string, pod labels.Set, port int) bool {
	t.Helper()
	return slices.ContainsFunc(policy.Spec.Ingress, func(rule networkingv1.NetworkPolicyIngressRule) bool {
		toPort := slices.ContainsFunc(rule.Ports, func(p networkingv1.NetworkPolicyPort) bool { return p.Port.IntValue() == port })
		fromPod := slices.ContainsFunc(rule.From, func(peer networkingv1.NetworkPolicyPeer) bool {
			if peer.NamespaceSelector != nil {
				return selectorOf(t, peer.NamespaceSelector).Matches(labels.Set{"kubernetes.io/metadata.name": namespace})
			}
			return namespace == "kafka" && selectorOf(t, peer.PodSelector).Matches(pod)
		})
		return (toPort || len(rule.Ports) == 0) && (fromPod || len(rule.From) == 0)
	})
}

func TestOnlyTheClientPortsAreOpenToOtherPods(t *testing.T) {
	for values, scraper := range map[string]string{`{mode: separate}`: "", `{networkPolicy: {httpNamespaces: [monitoring]}}`: "monitoring"} {
		all := render(t, "kvorum", values)
		policy := only[*networkingv1.NetworkPolicy](all)[0]
		var own []labels.Set
		for _, s := range only[*appsv1.StatefulSet](all) {
			if own = append(own, s.Spec.Template.Labels); !selectorOf(t, &policy.Spec.PodSelector).Matches(labels.Set(s.Spec.Template.Labels)) {
				t.Errorf("%s: the policy does not protect the pods of %s", values, s.Name)
			}
		}
		for _, j := range only[*batchv1.Job](all) {
			own = append(own, j.Spec.Template.Labels)
		}
		for _, port := range []int{9091, 9092, 9093, 9094, 9095, 9404} {
			for _, pod := range own {
				if !admits(t, policy, "kafka", pod, port) {
					t.Errorf("%s: port %d is closed to the chart's pod %v", values, port, pod)
				}
			}
			for _, namespace := range []string{"kafka", "monitoring", "shop"} {
				want := port == 9092 || port == 9095 || port == 9404 && namespace == scraper
				if got := admits(t, policy, namespace, labels.Set{"app": "other"}, port); got != want {
					t.Errorf("%s: port %d is open to namespace %s: got %t, want %t", values, port, namespace, got, want)
				}
			}
		}
	}
}

func TestMonitoringThatThePolicyWouldBlockIsRejected(t *testing.T) {
	for _, values := range []string{`{serviceMonitor: {enabled: true}}`, `{console: {ingress: {host: ops.example.com}}}`} {
		if out, err := helm(t, values, "template", "kvorum", chart); err == nil || !strings.Contains(out, "networkPolicy.httpNamespaces") {
			t.Errorf("%s: got %v: %s", values, err, out)
		}
	}
}
