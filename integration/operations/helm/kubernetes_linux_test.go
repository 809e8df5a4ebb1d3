//go:build processes

package helm

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	kube "kvorum/integration/kit/kubernetes"
	"kvorum/internal/testkit/testrepo"
)

const namespace = "kafka"

var nodes = []string{"node1", "node2", "node3"}

// kubernetes is a test with its own cluster. The tests do not run in parallel, because one cluster can occupy two cores.
type kubernetes struct {
	*testing.T
	*kube.Cluster
	// application is the client configuration of the load.
	application *kube.Application
	started     time.Time
}

// newKubernetes starts a cluster. kubectl and helm use an empty namespace that enforces the restricted Pod Security Standard.
func newKubernetes(t *testing.T) *kubernetes {
	t.Helper()
	return newKubernetesWithTTL(t, kube.CoreDNSDefaultTTL)
}

func newKubernetesWithTTL(t *testing.T, dnsTTL time.Duration) *kubernetes {
	t.Helper()
	k := &kubernetes{T: t, started: time.Now()}
	k.Cluster = kube.Start(t, dnsTTL)
	k.Must("mkdir -p deploy/helm && cp -r " + kube.Quote(testrepo.Path(chart)) + " " + chart)
	k.Must("kubectl create namespace " + namespace + " && kubectl config set-context --current --namespace " + namespace +
		" && kubectl label namespace " + namespace + " pod-security.kubernetes.io/enforce=restricted")
	return k
}

// try runs a command line outside Kubernetes, and returns its standard output. The chart has the same relative path as in the manual.
func (k *kubernetes) try(line string) (string, error) { return k.Try(k.Context(), line) }

// sh logs and runs a command line that must succeed.
func (k *kubernetes) sh(line string) string {
	k.Helper()
	k.logLine(line)
	return k.Must(line)
}

// rejected runs a command line that must fail and print want.
func (k *kubernetes) rejected(line, want string) {
	k.Helper()
	k.logLine(line)
	if out, err := k.try("exec 2>&1; " + line); err == nil || !strings.Contains(out, want) {
		k.Fatalf("%s printed %q (%v), want a failure with %q", line, out, err, want)
	}
}

func (k *kubernetes) logLine(line string) {
	k.Helper()
	k.Logf("%4.0fs $ %s", time.Since(k.started).Seconds(), line)
}

// get decodes the output of `kubectl get`.
func (k *kubernetes) get(what string, result any) {
	k.Helper()
	k.must(json.Unmarshal([]byte(k.Must("kubectl get -o json "+what)), result))
}

// field returns a field of an object, as in field("pod/kvorum-broker-0", ".status.podIP").
func (k *kubernetes) field(object, path string) string {
	k.Helper()
	return k.Must("kubectl get " + object + " -o jsonpath=" + kube.Quote("{"+path+"}"))
}

// secret returns the value of a key in a Secret.
func (k *kubernetes) secret(name, key string) string {
	k.Helper()
	var secret struct{ Data map[string][]byte }
	k.get("secret/"+name, &secret)
	return string(secret.Data[key])
}

// until repeats check until it returns nil. It pauses for a second, because most checks start a program.
func (k *kubernetes) until(check func() error) {
	k.Helper()
	ctx, cancel := context.WithTimeout(k.Context(), kube.Timeout)
	defer cancel()
	for err := check(); err != nil; err = check() {
		select {
		case <-ctx.Done():
			k.Fatalf("timed out after %v: %v", kube.Timeout, err)
		case <-time.After(time.Second):
		}
	}
}

func (k *kubernetes) must(err error) {
	k.Helper()
	if err != nil {
		k.Fatal(err)
	}
}

// write writes a file in the working directory of the command lines.
func (k *kubernetes) write(name, content string) {
	k.Helper()
	k.must(os.WriteFile(filepath.Join(k.Home, name), []byte(content), 0o644))
}
