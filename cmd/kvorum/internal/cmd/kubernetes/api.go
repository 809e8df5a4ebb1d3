package kubernetes

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/spf13/cobra"

	"kvorum/cmd/kvorum/internal/env"
	"kvorum/internal/bounded/jsondoc"
	"kvorum/internal/bounded/readall"
)

const (
	apiTimeout = 10 * time.Second
	// maxResponseBytes fits the list of 1,000 pods, each of which has its configs in an annotation.
	maxResponseBytes = 64 << 20
)

var (
	errNotFound = errors.New("not found")
	errConflict = errors.New("the object has changed")
)

// deniedError means that the API server rejects the service account. It is not permanent, because a new role binding takes a moment to apply.
type deniedError struct {
	error
	status int
}

// api sends JSON requests to the Kubernetes API server of the pod's cluster.
type api struct {
	// credentials is the directory with the service account's token, ca.crt and namespace.
	credentials string
}

func (a *api) addFlag(cmd *cobra.Command) {
	cmd.Flags().StringVar(&a.credentials, "service-account", "/var/run/secrets/kubernetes.io/serviceaccount", "`DIR` with the Kubernetes API credentials")
}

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

func (a *api) configMap(ctx context.Context, name string) (c configMap, err error) {
	err = a.getNamespaced(ctx, "/api/v1", "configmaps", name, &c)
	return c, describe("ConfigMap", name, err)
}

func (a *api) pod(ctx context.Context, name string) (p pod, err error) {
	err = a.getNamespaced(ctx, "/api/v1", "pods", name, &p)
	return p, describe("Pod", name, err)
}

// pods lists the pods that have the labels.
func (a *api) pods(ctx context.Context, labels map[string]string) ([]pod, error) {
	var selector []string
	for _, key := range slices.Sorted(maps.Keys(labels)) {
		selector = append(selector, key+"="+labels[key])
	}
	var list struct{ Items []pod }
	err := a.do(ctx, request{method: http.MethodGet, path: "/api/v1/namespaces/%/pods?labelSelector=" + url.QueryEscape(strings.Join(selector, ","))}, &list)
	return list.Items, describe("the pods", strings.Join(selector, ","), err)
}

// deletePod deletes a pod with its own grace period. It does not delete a successor of the same name.
func (a *api) deletePod(ctx context.Context, name, uid string) error {
	var options struct {
		Preconditions struct {
			UID string `json:"uid"`
		} `json:"preconditions"`
	}
	options.Preconditions.UID = uid
	err := a.do(ctx, request{http.MethodDelete, "/api/v1/namespaces/%/pods/" + url.PathEscape(name), "application/json", options}, &struct{}{})
	if err != nil && !errors.Is(err, errNotFound) && !errors.Is(err, errConflict) {
		return fmt.Errorf("delete pod %s: %w", name, err)
	}
	return nil
}

// namespaceDeleted reports whether the pod's namespace is being deleted.
func (a *api) namespaceDeleted(ctx context.Context) (bool, error) {
	var namespace struct{ Metadata objectMeta }
	err := a.get(ctx, "/api/v1/namespaces/%", &namespace)
	return namespace.Metadata.deleted(), describe("the pod's", "Namespace", err)
}

func describe(kind, name string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("read %s %s from the Kubernetes API: %w", kind, name, err)
}

func (a *api) getNamespaced(ctx context.Context, group, resource, name string, object any) error {
	return a.get(ctx, group+"/namespaces/%/"+resource+"/"+url.PathEscape(name), object)
}

func (a *api) get(ctx context.Context, path string, object any) error {
	return a.do(ctx, request{method: http.MethodGet, path: path}, object)
}

// request is a request to the API server. In path, "/namespaces/%" stands for the pod's namespace. body is sent as JSON.
type request struct {
	method, path string
	contentType  string
	body         any
}

// do sends a request and decodes the response into object.
func (a *api) do(ctx context.Context, r request, object any) error {
	req, err := a.newRequest(ctx, r)
	if err != nil {
		return err
	}
	client, err := a.client()
	if err != nil {
		return err
	}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	limits := jsondoc.Request(maxResponseBytes)
	switch resp.StatusCode {
	case http.StatusOK, http.StatusAccepted:
		return limits.Read(resp.Body, object)
	case http.StatusNotFound:
		return errNotFound
	case http.StatusConflict:
		return errConflict
	}
	var status struct{ Message string }
	if err = errors.New(resp.Status); limits.Read(resp.Body, &status) == nil {
		err = fmt.Errorf("%s: %s", resp.Status, status.Message)
	}
	if resp.StatusCode == http.StatusUnauthorized || resp.StatusCode == http.StatusForbidden {
		return deniedError{err, resp.StatusCode}
	}
	return err
}

// newRequest reads the token for each request, because the kubelet rotates it.
func (a *api) newRequest(ctx context.Context, r request) (*http.Request, error) {
	vars := env.FromContext(ctx)
	host, port := vars.Get("KUBERNETES_SERVICE_HOST"), vars.Get("KUBERNETES_SERVICE_PORT")
	if host == "" || port == "" {
		return nil, permanentError{errors.New("KUBERNETES_SERVICE_HOST or KUBERNETES_SERVICE_PORT is not set: run this command in a pod")}
	}
	token, err := a.read("token")
	if err != nil {
		return nil, err
	}
	namespace, err := a.read("namespace")
	if err != nil {
		return nil, err
	}
	var body []byte
	if r.body != nil {
		if body, err = json.Marshal(r.body); err != nil {
			return nil, permanentError{err}
		}
	}
	path := strings.Replace(r.path, "/namespaces/%", "/namespaces/"+url.PathEscape(namespace), 1)
	req, err := http.NewRequestWithContext(ctx, r.method, "https://"+net.JoinHostPort(host, port)+path, bytes.NewReader(body))
	if err != nil {
		return nil, permanentError{err}
	}
	req.Header.Set("Authorization", "Bearer "+token)
	req.Header.Set("Accept", "application/json")
	if r.body != nil {
		req.Header.Set("Content-Type", r.contentType)
	}
	return req, nil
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

// tokenExpired reports whether the service account's token has expired. The kubelet does not renew the token of a terminating pod.
func (a *api) tokenExpired() bool {
	text, _ := a.read("token") // The request that needed the token has reported the error.
	token, err := jwt.ParseSigned(text, []jose.SignatureAlgorithm{jose.RS256, jose.ES256, jose.ES384, jose.ES512})
	var claims jwt.Claims
	return err != nil || token.UnsafeClaimsWithoutVerification(&claims) != nil || claims.Expiry != nil && time.Now().After(claims.Expiry.Time())
}

func (a *api) read(file string) (string, error) {
	text, err := readall.File(filepath.Join(a.credentials, file))
	if err != nil {
		return "", permanentError{fmt.Errorf("read the service account's credentials: %w", err)}
	}
	return strings.TrimSpace(string(text)), nil
}
