package helm

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509/pkix"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/loopback"
	"kvorum/integration/kit/network"
	"kvorum/integration/kit/process"
	"kvorum/internal/testcert"
	"kvorum/internal/testrepo"
	"kvorum/internal/testtier"
)

const (
	namespace  = "kafka"
	adminToken = "admin-token"
	// waitTimeout is generous because the test machine may be busy.
	waitTimeout = 5 * time.Minute
	// hosts is the number of network namespaces, for nodes, pods, services and clients.
	hosts = 22
)

// kubernetes is a Kubernetes cluster with three nodes, each in its own zone.
type kubernetes struct {
	*testing.T
	root    string
	binary  string
	network *network.Network
	server  string // the API server's address, on the loopback interface
	proxied string // the address at which pods reach the API server
	ca      *testcert.Authority
	client  *http.Client
	workers sync.WaitGroup
	// imageProperties is the image's default configuration, whose presence tells kvorum that it runs in a container.
	imageProperties []byte
	firstFailure    atomic.Pointer[string]

	mu        sync.Mutex
	hosts     map[string]int  // by the name of a node, pod or service
	pods      map[string]*pod // the pods that were started, by UID
	listening map[string]bool // the addresses of the proxies
	state     state
}

// newKubernetes starts a cluster with an empty namespace that enforces the restricted Pod Security Standard.
func newKubernetes(t *testing.T) *kubernetes {
	t.Helper()
	testtier.Peers(t)
	k := &kubernetes{
		T: t, root: t.TempDir(), binary: cluster.Binary(t), network: network.New(t, hosts), server: loopback.Address(t), ca: testcert.New(t, "kubernetes"),
		hosts: map[string]int{}, pods: map[string]*pod{}, listening: map[string]bool{},
	}
	t.Cleanup(func() { // The logs of all processes follow a failure, and would push it out of a truncated output.
		if failure := k.firstFailure.Load(); failure != nil {
			t.Logf("the first failure was: %s", *failure)
		}
	})
	t.Cleanup(k.workers.Wait)
	var err error
	k.imageProperties, err = os.ReadFile(testrepo.Path("deploy/packaging/files/image.properties"))
	k.must(err)
	k.client = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: k.ca.Pool()}}}
	k.startControlPlane()
	k.proxied = k.expose(k.server, nil)
	k.must(k.call("POST", "/api/v1/namespaces", object{"metadata": object{
		"name": namespace, "labels": object{"pod-security.kubernetes.io/enforce": "restricted"},
	}}, nil))
	for i := range 3 {
		k.addNode(fmt.Sprintf("node-%d", i), fmt.Sprintf("zone-%d", i))
	}
	for i := range 10 {
		k.must(k.call("POST", "/api/v1/persistentvolumes", object{"metadata": object{"name": fmt.Sprintf("volume-%d", i)}, "spec": object{
			"capacity": object{"storage": "100Gi"}, "accessModes": []string{"ReadWriteOnce"}, "hostPath": object{"path": k.path("volumes", fmt.Sprint(i))},
		}}, nil))
	}
	k.workers.Go(k.reconcile)
	return k
}

func (k *kubernetes) startControlPlane() {
	k.Helper()
	keys := k.write("server.pem", testcert.PEM(k, k.ca.Issue(k, pkix.Name{CommonName: "api"}, 24*time.Hour, net.ParseIP(k.network.Address(network.Outside)))))
	ca := k.write("ca.pem", k.ca.PEM())
	kubeconfig := k.write("kubeconfig", fmt.Appendf(nil, `{"apiVersion": "v1", "kind": "Config", "current-context": "test",
		"clusters": [{"name": "test", "cluster": {"server": "https://%s", "certificate-authority": %q}}], "users": [{"name": "test", "user": {"token": %q}}],
		"contexts": [{"name": "test", "context": {"cluster": "test", "user": "test", "namespace": %q}}]}`, k.server, ca, adminToken, namespace))
	start := func(name string, args ...string) {
		process.Start(k, process.Spec{Name: name, Path: program(k.T, name), Args: args, Env: []string{"GOGC=400"}, Log: k.path(name + ".log")})
	}
	etcd := "http://" + loopback.Address(k)
	start("etcd", "--data-dir="+k.path("etcd"), "--listen-client-urls="+etcd, "--advertise-client-urls="+etcd, "--listen-peer-urls=http://"+loopback.Address(k))
	host, port, _ := net.SplitHostPort(k.server)
	start("kube-apiserver", "--etcd-servers="+etcd, "--bind-address="+host, "--secure-port="+port, "--advertise-address="+k.network.Address(network.Outside),
		"--endpoint-reconciler-type=none", "--tls-cert-file="+keys, "--tls-private-key-file="+keys, "--authorization-mode=RBAC",
		"--token-auth-file="+k.write("tokens.csv", []byte(adminToken+",admin,admin,system:masters\n")), "--service-cluster-ip-range=192.0.2.0/24",
		"--service-account-issuer=https://kubernetes.default.svc", "--service-account-key-file="+keys, "--service-account-signing-key-file="+keys,
		"--disable-admission-plugins=TaintNodesByCondition", "--kubelet-preferred-address-types=InternalIP")
	k.until(func() error { return k.call("GET", "/readyz", nil, nil) })
	common := []string{"--kubeconfig=" + kubeconfig, "--secure-port=0", "--leader-elect=false"}
	start("kube-scheduler", common...)
	start("kube-controller-manager", append(common, "--root-ca-file="+ca, "--pvclaimbinder-sync-period=1s",
		"--controllers=statefulset,job,garbagecollector,serviceaccount,root-ca-cert-publisher,persistentvolume-binder,pvc-protection,disruption")...)
}

func (k *kubernetes) addNode(name, zone string) {
	k.Helper()
	resources := object{"cpu": "16", "memory": "64Gi", "pods": "110"}
	k.must(k.call("POST", "/api/v1/nodes", object{
		"metadata": object{"name": name, "labels": object{"kubernetes.io/hostname": name, "topology.kubernetes.io/zone": zone}},
		"status":   object{"capacity": resources, "allocatable": resources, "addresses": []object{{"type": "InternalIP", "address": k.address(name)}}},
	}, nil))
}

// program returns the path of a program that .ci/run installs.
func program(t *testing.T, name string) string {
	t.Helper()
	cache, _ := os.UserCacheDir()
	path, err := exec.LookPath(filepath.Join(cache, "kvorum-kubernetes", "bin", name))
	if err != nil {
		path, err = exec.LookPath(name)
	}
	testtier.Needs(t, name+", which `.ci/run tools` installs", err)
	return path
}

// object is a JSON object.
type object = map[string]any

// call sends a request to the API server as the cluster's administrator.
func (k *kubernetes) call(method, path string, body, result any) error {
	var text []byte
	if body != nil {
		text, _ = json.Marshal(body) // The tests pass only maps, slices and strings.
	}
	req, err := http.NewRequestWithContext(k.Context(), method, "https://"+k.server+path, bytes.NewReader(text))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+adminToken)
	req.Header.Set("Content-Type", "application/json")
	if method == "PATCH" {
		req.Header.Set("Content-Type", "application/merge-patch+json")
	}
	resp, err := k.client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if text, err = io.ReadAll(resp.Body); err != nil {
		return err
	}
	if resp.StatusCode >= http.StatusMultipleChoices {
		return fmt.Errorf("%s %s: %s: %s", method, path, resp.Status, bytes.TrimSpace(text))
	}
	if result == nil {
		return nil
	}
	return json.Unmarshal(text, result)
}

// core returns the API path of objects in the core group and the test's namespace.
func core(path string) string { return "/api/v1/namespaces/" + namespace + "/" + path }

// try runs a shell command with helm and kubectl configured for the cluster. $CHART is the chart's directory.
func (k *kubernetes) try(command string) (string, error) {
	k.Helper()
	cmd := exec.CommandContext(k.Context(), "sh", "-c", command)
	cmd.Dir, cmd.WaitDelay = k.root, 10*time.Second
	cmd.Env = []string{
		"PATH=" + filepath.Dir(program(k.T, "helm")) + ":" + filepath.Dir(program(k.T, "kubectl")) + ":" + os.Getenv("PATH"),
		"HOME=" + k.root, "KUBECONFIG=" + k.path("kubeconfig"), "CHART=" + testrepo.Path("deploy/helm/kvorum"),
	}
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w: %s", command, err, out)
	}
	return string(out), err
}

// sh is like try for a command that must succeed.
func (k *kubernetes) sh(command string) string {
	k.Helper()
	out, err := k.try(command)
	k.must(err)
	return out
}

// rejected runs a shell command that must fail and print want.
func (k *kubernetes) rejected(command, want string) {
	k.Helper()
	if out, err := k.try(command); err == nil || !strings.Contains(out, want) {
		k.Fatalf("%s printed %q (%v), want a failure with %q", command, out, err, want)
	}
}

func (k *kubernetes) until(check func() error) {
	k.Helper()
	k.must(cluster.Until(k.Context(), waitTimeout, func(context.Context) error { return check() }))
}

func (k *kubernetes) must(err error) {
	k.Helper()
	if err != nil {
		k.Fatalf("%v", err)
	}
}

// Errorf reports a failure, and repeats the first one when the test ends.
func (k *kubernetes) Errorf(format string, args ...any) {
	k.Helper()
	k.firstFailure.CompareAndSwap(nil, new(fmt.Sprintf(format, args...)))
	k.T.Errorf(format, args...)
}

// Fatalf is like Errorf, and stops the test.
func (k *kubernetes) Fatalf(format string, args ...any) {
	k.Helper()
	k.Errorf(format, args...)
	k.FailNow()
}

func (k *kubernetes) path(elements ...string) string {
	return filepath.Join(append([]string{k.root}, elements...)...)
}

// write writes a file under the test's directory, and returns its path.
func (k *kubernetes) write(name string, content []byte) string {
	k.Helper()
	k.must(os.MkdirAll(filepath.Dir(k.path(name)), 0o755))
	k.must(os.WriteFile(k.path(name), content, 0o644))
	return k.path(name)
}
