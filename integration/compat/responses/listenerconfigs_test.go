//go:build processes

package responses

import (
	"crypto/x509/pkix"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/testkit/testcert"
)

// TestListenerConfigs requests dynamic changes to the security configs of a running broker's SASL_SSL listener.
func TestListenerConfigs(t *testing.T) {
	dir, authority := t.TempDir(), testcert.New(t, "authority")
	pair := func(name string) []byte {
		return testcert.PEM(t, authority.Issue(t, pkix.Name{CommonName: name}, time.Hour))
	}
	ca := filepath.Join(dir, "ca.pem")
	for name, content := range map[string][]byte{
		"ca": authority.PEM(), "own": pair("own"), "next": pair("own"), "other": pair("other"), "bad": []byte("x"),
	} {
		if err := os.WriteFile(filepath.Join(dir, name+".pem"), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	file := func(name string) string { return filepath.Join(dir, name+".pem") }
	scenario{
		properties: map[string]string{
			"ssl.keystore.type": "PEM", "ssl.keystore.location": file("own"), "ssl.truststore.type": "PEM", "ssl.truststore.location": ca,
			"sasl.enabled.mechanisms":                            "PLAIN,SCRAM-SHA-256",
			"listener.name.login.plain.sasl.jaas.config":         `org.apache.kafka.common.security.plain.PlainLoginModule required user_a="s";`,
			"listener.name.login.scram-sha-256.sasl.jaas.config": "org.apache.kafka.common.security.scram.ScramLoginModule required;",
		},
		directories: 1, logins: true, run: func(a *recorder) { a.listenerConfigs(file) }, golden: "testdata/apache-4.3.1-listeners.txt",
		differences: listenerDifferences,
	}.compare(t)
}

// listenerDifferences lists the known differences for TestListenerConfigs.
var listenerDifferences = map[string]string{
	"client certificates wanted":    needsRestart,
	"rules for names":               needsRestart,
	"rules for names that are none": needsRestart,
	"another protocol":              needsRestart,
	"other ciphers":                 needsRestart,
	"mechanisms":                    needsRestart,
	"sessions":                      needsRestart,
	"sessions of a mechanism":       needsRestart,
	"a certificate with a password": "kvorum ignores a password that the keystore does not need",
	"a type of store that is none":  "kvorum detects the store format from the content",
	"users of PLAIN that are none":  "Apache Kafka accepts the value, and authentication fails for all users after the next restart",
	"super users":                   fileOnly,
	"everybody":                     fileOnly,
}

const (
	needsRestart = "Apache Kafka applies the change after the next restart; kvorum rejects it and refers to server.properties"
	fileOnly     = "Apache Kafka accepts it as a plugin config, with no effect"
)

func (a *recorder) listenerConfigs(file func(string) string) {
	const login = "listener.name.login."
	for _, c := range [][]string{
		{"the certificate renewed", login + "ssl.keystore.location", file("next"), login + "ssl.keystore.type", "PEM"},
		{"the certificate renewed, without its type", login + "ssl.keystore.location", file("next")},
		{"a certificate of another name", login + "ssl.keystore.location", file("other"), login + "ssl.keystore.type", "PEM"},
		{"a certificate that is gone", login + "ssl.keystore.location", "/gone", login + "ssl.keystore.type", "PEM"},
		{"a certificate that is none", login + "ssl.keystore.location", file("bad"), login + "ssl.keystore.type", "PEM"},
		{"a certificate with a password", login + "ssl.keystore.location", file("next"), login + "ssl.keystore.type", "PEM", login + "ssl.keystore.password", "x"},
		{"a type of store that is none", login + "ssl.keystore.type", "NONE"},
		{"trust in others", login + "ssl.truststore.location", file("ca"), login + "ssl.truststore.type", "PEM"},
		{"trust in nobody", login + "ssl.truststore.location", "/gone", login + "ssl.truststore.type", "PEM"},
		{"the certificate of another listener", "listener.name.gone.ssl.keystore.location", file("next")},
		{"the certificate in capitals", "listener.name.LOGIN.ssl.keystore.location", file("next")},
		{"client certificates wanted", login + "ssl.client.auth", "required"},
		{"client certificates wanted somehow", login + "ssl.client.auth", "somehow"},
		{"rules for names", login + "ssl.principal.mapping.rules", "RULE:^CN=(.*)$/$1/"},
		{"rules for names that are none", login + "ssl.principal.mapping.rules", "RULE:x"},
		{"another protocol", login + "ssl.enabled.protocols", "TLSv1.3"},
		{"other ciphers", login + "ssl.cipher.suites", "TLS_AES_128_GCM_SHA256"},
		{"mechanisms", login + "sasl.enabled.mechanisms", "PLAIN"},
		{"users of PLAIN", login + "plain.sasl.jaas.config", `org.apache.kafka.common.security.plain.PlainLoginModule required user_b="s";`},
		{"users of PLAIN that are none", login + "plain.sasl.jaas.config", "x"},
		{"the login of SCRAM", login + "scram-sha-256.sasl.jaas.config", "org.apache.kafka.common.security.scram.ScramLoginModule required;"},
		{"the login of all mechanisms", login + "sasl.jaas.config", "org.apache.kafka.common.security.scram.ScramLoginModule required;"},
		{"sessions", login + "connections.max.reauth.ms", "1000"},
		{"sessions of a mechanism", login + "plain.connections.max.reauth.ms", "1000"},
		{"sessions of all listeners", "connections.max.reauth.ms", "1000"},
		{"connections", login + "max.connections", "9"},
		{"connections below none", login + "max.connections", "-1"},
		{"a rate of connections", login + "max.connection.creation.rate", "9"},
		{"connections of an address", login + "max.connections.per.ip", "9"},
		{"threads", login + "num.network.threads", "4"},
		{"a principal builder", login + "principal.builder.class", "com.example.Builder"},
		{"rules of Kerberos", login + "sasl.kerberos.principal.to.local.rules", "DEFAULT"},
		{"super users", "super.users", "User:a"},
		{"an authorizer", "authorizer.class.name", ""},
		{"everybody", "allow.everyone.if.no.acl.found", "true"},
		{"an unknown config", login + "none", "x"},
	} {
		var lines []string
		for _, broker := range []string{"1", ""} {
			resp := a.request(1, func() kmsg.Request {
				r := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: broker}
				for i := 1; i < len(c); i += 2 {
					r.Configs = append(r.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: c[i], Value: &c[i+1]})
				}
				return &kmsg.IncrementalAlterConfigsRequest{ValidateOnly: true, Resources: []kmsg.IncrementalAlterConfigsRequestResource{r}}
			}).(*kmsg.IncrementalAlterConfigsResponse)
			lines = append(lines, fmt.Sprintf("broker %q: error %d", broker, resp.Resources[0].ErrorCode))
		}
		a.note(c[0], lines)
	}
}
