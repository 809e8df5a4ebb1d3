package kubernetes

import (
	"bytes"
	"context"
	"encoding/pem"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/cmd/kvorum/internal/env"
)

// serveAPI serves JSON objects by path, as the Kubernetes API does. It returns a context with a pod's environment variables, and the flag with the
// credentials. integration/operations/helm runs the commands against a real API server.
func serveAPI(t *testing.T, objects map[string]string) (pod context.Context, flag string) {
	t.Helper()
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, found := objects[r.URL.Path]
		switch {
		case r.Header.Get("Authorization") != "Bearer secret" || body == "forbidden":
			w.WriteHeader(http.StatusForbidden)
			body = `{"message": "the service account cannot get this resource"}`
		case !found:
			w.WriteHeader(http.StatusNotFound)
		}
		_, _ = io.WriteString(w, body)
	}))
	t.Cleanup(server.Close)
	host, port, _ := net.SplitHostPort(server.Listener.Addr().String())
	pod = env.NewContext(t.Context(), env.Vars{"KUBERNETES_SERVICE_HOST=" + host, "KUBERNETES_SERVICE_PORT=" + port})
	dir := t.TempDir()
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	for name, text := range map[string]string{"token": "secret\n", "namespace": "kafka", "ca.crt": string(ca)} {
		clitest.WriteFile(t, filepath.Join(dir, name), text)
	}
	return pod, " --service-account " + dir
}

// run runs `kvorum kubernetes` and returns its standard output.
func run(ctx context.Context, t *testing.T, args string) (string, error) {
	t.Helper()
	var out bytes.Buffer
	cmd := Command()
	cmd.SilenceUsage, cmd.SilenceErrors = true, true
	cmd.SetArgs(strings.Fields(args))
	cmd.SetOut(&out)
	cmd.SetErr(t.Output())
	err := cmd.ExecuteContext(ctx)
	return out.String(), err
}

func TestAPIErrorsNameTheObjectAndTheCause(t *testing.T) {
	pod, flag := serveAPI(t, map[string]string{"/api/v1/nodes/private": "forbidden", "/api/v1/nodes/cut": `{"metadata":`})
	a := apiWith(flag)
	for name, want := range map[string]string{
		"private": "read Node private from the Kubernetes API: 403 Forbidden: the service account cannot get this resource",
		"missing": "read Node missing from the Kubernetes API: not found",
		"cut":     "read Node cut from the Kubernetes API: unexpected end of JSON input",
	} {
		if _, err := a.node(pod, name); err == nil || err.Error() != want {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestOutsideAPodFailsWithoutWaiting(t *testing.T) {
	_, err := run(t.Context(), t, "configure --pod b-0 --domain d --dir . --node n --rack-label zone")
	if err == nil || !strings.Contains(err.Error(), "in a pod") {
		t.Errorf("got %v, want an error that says to run the command in a pod", err)
	}
}
