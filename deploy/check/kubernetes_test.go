package check

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"

	certmanagerv1 "github.com/cert-manager/cert-manager/pkg/apis/certmanager/v1"
	monitoringv1 "github.com/prometheus-operator/prometheus-operator/pkg/apis/monitoring/v1"
	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	policyv1 "k8s.io/api/policy/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer/json"
	"k8s.io/apimachinery/pkg/util/yaml"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
)

// manifests returns the objects in the plain manifests.
func manifests(t *testing.T) (all []runtime.Object) {
	t.Helper()
	files, err := filepath.Glob("../kubernetes/*.yaml")
	if err != nil || len(files) == 0 {
		t.Fatalf("no manifests found: %v", err)
	}
	for _, path := range files {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, decode(t, path, text)...)
	}
	return all
}

// decode decodes the objects in a file as strictly as `kubectl apply --validate=strict`.
func decode(t *testing.T, path string, text []byte) (all []runtime.Object) {
	t.Helper()
	scheme := runtime.NewScheme()
	groups := []func(*runtime.Scheme) error{
		corev1.AddToScheme, appsv1.AddToScheme, batchv1.AddToScheme, policyv1.AddToScheme, rbacv1.AddToScheme, networkingv1.AddToScheme,
		monitoringv1.AddToScheme, certmanagerv1.AddToScheme, gatewayv1.Install,
	}
	for _, add := range groups {
		if err := add(scheme); err != nil {
			t.Fatal(err)
		}
	}
	strict := json.NewSerializerWithOptions(json.DefaultMetaFactory, scheme, scheme, json.SerializerOptions{Yaml: true, Strict: true})
	for _, document := range documents(t, path, text) {
		o, _, err := strict.Decode(document, nil, nil)
		if err != nil {
			t.Errorf("%s: %v", path, err)
			continue
		}
		all = append(all, o)
	}
	return all
}

// documents splits a YAML file into its documents.
func documents(t *testing.T, path string, text []byte) (all [][]byte) {
	t.Helper()
	for r := yaml.NewYAMLReader(bufio.NewReader(bytes.NewReader(text))); ; {
		document, err := r.Read()
		if errors.Is(err, io.EOF) {
			return all
		}
		if err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		all = append(all, document)
	}
}

// TestKubernetes checks that the manifests have no unknown fields, and that services and disruption budgets refer to existing pods and ports.
func TestKubernetes(t *testing.T) {
	all := manifests(t)
	var pods []corev1.PodTemplateSpec
	for _, o := range all {
		if s, ok := o.(*appsv1.StatefulSet); ok {
			pods = append(pods, s.Spec.Template)
			probes(t, &s.Spec.Template.Spec.Containers[0])
		}
	}
	for _, o := range all {
		switch o := o.(type) {
		case *corev1.Service:
			pod := selected(t, o.Name, pods, labels.SelectorFromSet(o.Spec.Selector))
			for _, p := range o.Spec.Ports {
				has := func(c corev1.ContainerPort) bool { return c.ContainerPort == p.Port }
				if pod != nil && !slices.ContainsFunc(pod.Spec.Containers[0].Ports, has) {
					t.Errorf("service %s targets port %d, which its pods do not expose", o.Name, p.Port)
				}
			}
		case *policyv1.PodDisruptionBudget:
			selected(t, o.Name, pods, selectorOf(t, o.Spec.Selector))
		case *monitoringv1.PodMonitor:
			selected(t, o.Name, pods, selectorOf(t, &o.Spec.Selector))
		}
	}
}

func selectorOf(t *testing.T, s *metav1.LabelSelector) labels.Selector {
	t.Helper()
	selector, err := metav1.LabelSelectorAsSelector(s)
	if err != nil {
		t.Fatal(err)
	}
	return selector
}

// selected returns the pod template that matches selector.
func selected(t *testing.T, owner string, pods []corev1.PodTemplateSpec, selector labels.Selector) *corev1.PodTemplateSpec {
	t.Helper()
	i := slices.IndexFunc(pods, func(p corev1.PodTemplateSpec) bool { return selector.Matches(labels.Set(p.Labels)) })
	if i < 0 {
		t.Errorf("%s: selector %s matches no pods", owner, selector)
		return nil
	}
	return &pods[i]
}

// probes checks that each probe refers to a named port of the container.
func probes(t *testing.T, c *corev1.Container) {
	t.Helper()
	for _, p := range []*corev1.Probe{c.LivenessProbe, c.ReadinessProbe} {
		has := func(port corev1.ContainerPort) bool { return port.Name == p.HTTPGet.Port.String() }
		if !slices.ContainsFunc(c.Ports, has) {
			t.Errorf("a probe uses port %s, which the container does not expose", p.HTTPGet.Port.String())
		}
	}
}

// TestSpreadIgnoresTaintedNodes guards against two scheduling faults. A tainted node that counts as an empty host blocks a second pod on every other host.
// If it does not count and minDomains is unset, draining one of three hosts puts two replicas on the same host.
func TestSpreadIgnoresTaintedNodes(t *testing.T) {
	for _, o := range manifests(t) {
		s, ok := o.(*appsv1.StatefulSet)
		if !ok {
			continue
		}
		for _, c := range s.Spec.Template.Spec.TopologySpreadConstraints {
			if c.NodeTaintsPolicy == nil || *c.NodeTaintsPolicy != corev1.NodeInclusionPolicyHonor {
				t.Errorf("%s: the spread over %s counts tainted nodes", s.Name, c.TopologyKey)
			}
			if (c.WhenUnsatisfiable == corev1.DoNotSchedule) != (c.MinDomains != nil) {
				t.Errorf("%s: the spread over %s must set minDomains if and only if it is mandatory", s.Name, c.TopologyKey)
			}
		}
	}
}
