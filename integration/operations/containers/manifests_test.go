//go:build processes

package containers

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"kvorum/internal/testkit/testrepo"
)

// namespace is the Kubernetes namespace of the objects.
const namespace = "default"

// manifest is the subset of a Kubernetes object that these tests use.
type manifest struct {
	Kind     string
	Metadata struct{ Name string }
	Data     map[string]string
	Spec     struct {
		ServiceName string `yaml:"serviceName"`
		Replicas    int
		Ordinals    struct{ Start int }
		Template    struct {
			Spec struct {
				Containers []podContainer
			}
		}
		VolumeClaimTemplates []struct{ Metadata struct{ Name string } } `yaml:"volumeClaimTemplates"`
	}
}

type podContainer struct {
	Args    []string
	EnvFrom []struct {
		ConfigMapRef struct{ Name string } `yaml:"configMapRef"`
	} `yaml:"envFrom"`
	Env []struct {
		Name, Value string
		ValueFrom   struct {
			FieldRef struct {
				FieldPath string `yaml:"fieldPath"`
			} `yaml:"fieldRef"`
		} `yaml:"valueFrom"`
	}
	StartupProbe   struct{ Exec command } `yaml:"startupProbe"`
	LivenessProbe  httpProbe              `yaml:"livenessProbe"`
	ReadinessProbe httpProbe              `yaml:"readinessProbe"`
	Ports          []struct {
		Name          string
		ContainerPort int `yaml:"containerPort"`
	}
	Lifecycle struct {
		PreStop struct{ Exec command } `yaml:"preStop"`
	}
	VolumeMounts []struct {
		Name      string
		MountPath string `yaml:"mountPath"`
	} `yaml:"volumeMounts"`
}

type httpProbe struct {
	HTTPGet struct{ Path, Port string } `yaml:"httpGet"`
}

type command struct{ Command []string }

// set is a StatefulSet: its pods and the commands that Kubernetes runs in each pod.
type set struct {
	pods                  []container
	startupProbe, preStop []string // the startup probe and the preStop hook
	httpProbes            []string // the liveness and readiness probes, as :PORT/PATH
}

// objects holds the manifests of a directory.
type objects struct {
	all        []manifest
	configMaps map[string]map[string]string
}

// readObjects reads all manifests.
func readObjects(t *testing.T) *objects {
	t.Helper()
	files, err := filepath.Glob(testrepo.Path("deploy/kubernetes/*.yaml"))
	if err != nil || len(files) == 0 {
		t.Fatalf("no manifests found: %v", err)
	}
	o := &objects{configMaps: map[string]map[string]string{}}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for documents := yaml.NewDecoder(bytes.NewReader(text)); ; {
			var m manifest
			if err := documents.Decode(&m); errors.Is(err, io.EOF) {
				break
			} else if err != nil {
				t.Fatalf("%s: %v", file, err)
			}
			o.all = append(o.all, m)
			if m.Kind == "ConfigMap" {
				o.configMaps[m.Metadata.Name] = m.Data
			}
		}
	}
	return o
}

// find returns the object with the given kind and name.
func (o *objects) find(t *testing.T, kind, name string) *manifest {
	t.Helper()
	for i := range o.all {
		if o.all[i].Kind == kind && o.all[i].Metadata.Name == name {
			return &o.all[i]
		}
	}
	t.Fatalf("the manifests have no %s %s", kind, name)
	return nil
}

// set returns the named StatefulSet with its pods.
func (o *objects) set(t *testing.T, name string) set {
	t.Helper()
	m := o.find(t, "StatefulSet", name)
	c := &m.Spec.Template.Spec.Containers[0]
	s := set{startupProbe: c.StartupProbe.Exec.Command, preStop: c.Lifecycle.PreStop.Exec.Command}
	for _, probe := range []httpProbe{c.LivenessProbe, c.ReadinessProbe} {
		for _, port := range c.Ports {
			if port.Name == probe.HTTPGet.Port {
				s.httpProbes = append(s.httpProbes, fmt.Sprintf(":%d%s", port.ContainerPort, probe.HTTPGet.Path))
			}
		}
	}
	for i := range m.Spec.Replicas {
		ordinal := fmt.Sprint(m.Spec.Ordinals.Start + i)
		pod := name + "-" + ordinal
		claims := map[string]string{}
		for _, claim := range m.Spec.VolumeClaimTemplates {
			claims[claim.Metadata.Name] = claim.Metadata.Name + "-" + pod
		}
		s.pods = append(s.pods, container{
			name: pod + "." + m.Spec.ServiceName, args: c.Args, environment: c.environment(pod, ordinal, o.configMaps), claims: c.mounted(claims),
		})
	}
	return s
}

// mounted returns the container's persistent volume claims by mount path.
func (c *podContainer) mounted(claims map[string]string) map[string]string {
	at := map[string]string{}
	for _, v := range c.VolumeMounts {
		if claim, ok := claims[v.Name]; ok {
			at[v.MountPath] = claim
		}
	}
	return at
}

// environment returns a pod's environment variables, expanded as Kubernetes does.
func (c *podContainer) environment(pod, ordinal string, configMaps map[string]map[string]string) map[string]string {
	out := map[string]string{}
	for _, from := range c.EnvFrom {
		maps.Copy(out, configMaps[from.ConfigMapRef.Name])
	}
	for _, v := range c.Env {
		value := v.Value
		switch v.ValueFrom.FieldRef.FieldPath {
		case "metadata.name":
			value = pod
		case "metadata.namespace":
			value = namespace
		case "metadata.labels['apps.kubernetes.io/pod-index']":
			value = ordinal
		}
		for name, known := range out {
			value = strings.ReplaceAll(value, "$("+name+")", known)
		}
		out[v.Name] = value
	}
	return out
}
