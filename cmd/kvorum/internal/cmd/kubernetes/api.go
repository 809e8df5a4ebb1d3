package kubernetes

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"kvorum/cmd/kvorum/internal/env"
	"kvorum/internal/bounded/jsondoc"
	"kvorum/internal/bounded/readall"
)

const (
	apiTimeout = 10 * time.Second
	// maxObjectBytes is well above the 1.5 MiB that etcd stores per object by default.
	maxObjectBytes = 8 << 20
)

var errNotFound = errors.New("not found")

// api reads objects from the Kubernetes API server of the pod's cluster. Three GET requests do not justify the size of client-go in every node's binary.
type api struct {
	// credentials is the directory with the service account's token, ca.crt and namespace.
	credentials string
}

func (a *api) addFlag(cmd *cobra.Command) {
	cmd.Flags().StringVar(&a.credentials, "service-account", "/var/run/secrets/kubernetes.io/serviceaccount", "`DIR` with the Kubernetes API credentials")
}

// kubeNode, service and statefulSet hold the fields that the commands use from the Kubernetes objects.
type (
	kubeNode struct {
		Metadata struct{ Labels map[string]string }
		Status   struct {
			Addresses []struct{ Type, Address string }
		}
	}
	service struct {
		Spec struct {
			Type  string
			Ports []struct{ Port, NodePort uint16 }
		}
		Status struct {
			LoadBalancer struct {
				Ingress []struct{ IP, Hostname string }
			}
		}
	}
	statefulSet struct {
		Spec struct {
			Replicas int32
			Ordinals struct{ Start int32 }
			Selector struct{ MatchLabels map[string]string }
		}
	}
)

func (a *api) node(ctx context.Context, name string) (n kubeNode, err error) {
	err = a.get(ctx, "/api/v1/nodes/"+url.PathEscape(name), &n)
	return n, describe("Node", name, err)
}

func (a *api) service(ctx context.Context, name string) (s service, err error) {
	err = a.getNamespaced(ctx, "/api/v1", "services", name, &s)
	return s, describe("Service", name, err)
}

func (a *api) statefulSet(ctx context.Context, name string) (s statefulSet, err error) {
	err = a.getNamespaced(ctx, "/apis/apps/v1", "statefulsets", name, &s)
	return s, describe("StatefulSet", name, err)
}

func describe(kind, name string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("read %s %s from the Kubernetes API: %w", kind, name, err)
}

func (a *api) getNamespaced(ctx context.Context, group, resource, name string, object any) error {
	namespace, err := a.read("namespace")
	if err != nil {
		return err
	}
	return a.get(ctx, group+"/namespaces/"+url.PathEscape(namespace)+"/"+resource+"/"+url.PathEscape(name), object)
}

// get decodes the object at path. It reads the token for each request, because the kubelet rotates it.
func (a *api) get(ctx context.Context, path string, object any) error {
	vars := env.FromContext(ctx)
	host, port := vars.Get("KUBERNETES_SERVICE_HOST"), vars.Get("KUBERNETES_SERVICE_PORT")
	if host == "" || port == "" {
		return permanentError{errors.New("KUBERNETES_SERVICE_HOST or KUBERNETES_SERVICE_PORT is not set: run this command in a pod")}
	}
	token, err := a.read("token")
	if err != nil {
		return err
	}
	client, err := a.client()
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+net.JoinHostPort(host, port)+path, nil)
	if err != nil {
		return permanentError{err}
	}
	req.Header.Set("Authorization", "Bearer "+token)
	req.Header.Set("Accept", "application/json")
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	limits := jsondoc.Request(maxObjectBytes)
	switch resp.StatusCode {
	case http.StatusOK:
		return limits.Read(resp.Body, object)
	case http.StatusNotFound:
		return errNotFound
	}
	var status struct{ Message string }
	if limits.Read(resp.Body, &status) != nil {
		return errors.New(resp.Status)
	}
	return fmt.Errorf("%s: %s", resp.Status, status.Message) // Even 403 is retried, because a new role binding takes a moment to apply.
}

func (a *api) client() (*http.Client, error) {
	ca, err := a.read("ca.crt")
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM([]byte(ca)) {
		return nil, permanentError{fmt.Errorf("%s contains no certificate", filepath.Join(a.credentials, "ca.crt"))}
	}
	return &http.Client{Timeout: apiTimeout, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}}, nil
}

func (a *api) read(file string) (string, error) {
	text, err := readall.File(filepath.Join(a.credentials, file))
	if err != nil {
		return "", permanentError{fmt.Errorf("read the service account's credentials: %w", err)}
	}
	return strings.TrimSpace(string(text)), nil
}
