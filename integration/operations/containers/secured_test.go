//go:build processes

package containers

import (
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"kvorum/config"
	"kvorum/internal/testkit/testcert"
)

// secure configures a pod with an authorizer, mutual TLS for the controllers, and SASL over TLS for the brokers. The pod's certificate is valid only for the
// advertised host, not for localhost.
func (m *machine) secure(pod container, ca *testcert.Authority, host string) {
	m.Helper()
	if err := os.MkdirAll(m.path(pod, "/tls"), 0o700); err != nil {
		m.Fatal(err)
	}
	for path, content := range map[string][]byte{"/tls/ca.pem": ca.PEM(), "/tls/node.pem": testcert.PEM(m, ca.IssueWithoutSAN(m, host))} {
		if err := os.WriteFile(m.path(pod, path), content, 0o600); err != nil {
			m.Fatal(err)
		}
	}
	maps.Copy(pod.environment, map[string]string{
		"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP":                 "PLAINTEXT:SASL_SSL,CONTROLLER:SSL",
		"KAFKA_INTER_BROKER_LISTENER_NAME":                     "PLAINTEXT",
		"KAFKA_SSL_KEYSTORE_LOCATION":                          "/tls/node.pem",
		"KAFKA_SSL_TRUSTSTORE_LOCATION":                        "/tls/ca.pem",
		"KAFKA_SSL_CLIENT_AUTH":                                "required",
		"KAFKA_SSL_PRINCIPAL_MAPPING_RULES":                    "RULE:^CN=.*$/node/",
		"KAFKA_SASL_ENABLED_MECHANISMS":                        "PLAIN",
		"KAFKA_SASL_MECHANISM_INTER_BROKER_PROTOCOL":           "PLAIN",
		"KAFKA_LISTENER_NAME_PLAINTEXT_PLAIN_SASL_JAAS_CONFIG": `PlainLoginModule required username="node" password="secret" user_node="secret";`,
		"KAFKA_AUTHORIZER_CLASS_NAME":                          config.StandardAuthorizer,
		"KAFKA_SUPER_USERS":                                    "User:node",
	})
}

// awaitProbes runs all probes of a pod until they succeed. Like the kubelet, it sends the HTTP probes to the pod's address without credentials.
func (m *machine) awaitProbes(s set, pod container) {
	m.Helper()
	m.until(pod, s.startupProbe[1:]...)
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: waitTimeout}
	for _, probe := range s.httpProbes {
		for deadline := time.Now().Add(waitTimeout); ; time.Sleep(200 * time.Millisecond) {
			resp, err := client.Get("http://" + m.network.Address(m.at[pod.name]) + probe)
			if err != nil {
				m.Fatal(err)
			}
			resp.Body.Close()
			if resp.StatusCode == http.StatusOK {
				break
			}
			if time.Now().After(deadline) {
				m.Fatalf("%s: probe %s returned %s", pod.name, probe, resp.Status)
			}
		}
	}
}

func TestProbesAndPreStopWorkOnASecuredCluster(t *testing.T) {
	manifests := readObjects(t)
	controllers, brokers := manifests.set(t, "controller"), manifests.set(t, "broker")
	m, ca := newMachine(t, 6), testcert.New(t, "listeners")
	m.issueCertificate(controllers.pods...)
	m.assignAddresses(slices.Concat(controllers.pods, brokers.pods)...)
	for i := range 3 {
		m.secure(controllers.pods[i], ca, controllers.pods[i].name)
		m.secure(brokers.pods[i], ca, brokers.pods[i].name+"."+namespace+".svc")
		m.start(controllers.pods[i])
		m.start(brokers.pods[i])
	}
	for i := range 3 {
		m.awaitProbes(controllers, controllers.pods[i])
		m.awaitProbes(brokers, brokers.pods[i])
	}
	pod := brokers.pods[0]
	m.expectOutput(pod, "orders", "", "topic", "create", "orders", "--partitions", "6", "-b", pod.name+"."+namespace+".svc:9092",
		"-X", "tls.ca="+m.path(pod, "/tls/ca.pem"), "-X", "sasl.mechanism=PLAIN", "-X", "user=node", "-X", "pass=secret")
	status := strings.Fields("cluster maintenance status --as-node")
	m.until(pod, brokers.preStop[1:]...)
	m.until(pod, status...)
	m.awaitProbes(brokers, pod)
	for _, try := range []struct {
		pod  container
		args []string
		want string
	}{
		{pod, status, "is the preferred leader of 2"}, // The startup probe has restored the broker's leadership.
		{pod, controllers.startupProbe[1:], "is not a controller"},
		{controllers.pods[0], status, "is not a broker"},
		{pod, append(status, "--profile", "other"), "cannot be combined with --profile"},
	} {
		if out, err := m.run(try.pod, "", try.args...); err == nil || !strings.Contains(out, try.want) {
			t.Errorf("%s: %v printed %q, want a failure with %q", try.pod.name, try.args, out, try.want)
		}
	}
}
