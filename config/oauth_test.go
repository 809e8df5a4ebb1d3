package config

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestListenerOAuth(t *testing.T) {
	const own, line = "listener.name.ssl.oauthbearer.", "listener.name.ssl.oauthbearer.sasl.jaas.config="
	got, err := parseSASL(t, strings.Join([]string{
		"sasl.enabled.mechanisms=OAUTHBEARER", "sasl.oauthbearer.jwks.endpoint.url=https://all/keys",
		own + "sasl.oauthbearer.jwks.endpoint.url=https://own/keys", "listener.name.ssl.sasl.oauthbearer.expected.issuer=them",
		"sasl.oauthbearer.expected.audience=a,b", "sasl.oauthbearer.sub.claim.name=email",
		own + "sasl.server.callback.handler.class=org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler",
		"sasl.oauthbearer.jwt.validator.class=org.apache.kafka.common.security.oauthbearer.BrokerJwtValidator",
		line + `org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required clientId="x" ssl.truststore.location="ca.pem";`,
	}, "\n"))
	if err != nil {
		t.Fatal(err)
	}
	want := OAuth{
		Keys: "https://own/keys", Refresh: time.Hour, Backoff: 100 * time.Millisecond, MaxBackoff: 10 * time.Second,
		TLS: map[string]string{"ssl.truststore.location": "ca.pem"}, Issuer: "them", Audience: []string{"a", "b"},
		ClockSkew: 30 * time.Second, Subject: "email", Scope: "scope",
	}
	if fmt.Sprintf("%+v", *got.OAuth) != fmt.Sprintf("%+v", want) {
		t.Errorf("got  %+v\nwant %+v", *got.OAuth, want)
	}
	const on, keys = "sasl.enabled.mechanisms=OAUTHBEARER\n", "sasl.oauthbearer.jwks.endpoint.url="
	if unsecured, err := parseSASL(t, on+"kvorum.sasl.oauthbearer.unsecured=true"); err != nil || unsecured.OAuth.Keys != "" {
		t.Errorf("unsigned tokens: %+v, %v", unsecured, err)
	}
	for lines, want := range map[string]string{
		on: "OAUTHBEARER needs the provider's signing keys; set sasl.oauthbearer.jwks.endpoint.url to",
		on + keys + "file:///k\nsasl.oauthbearer.expected.audience=a": "any issuer; set sasl.oauthbearer.expected.issuer, or waive the check",
		on + keys + "file:///k\nsasl.oauthbearer.expected.issuer=i":   "with sasl.oauthbearer.allow.unverified.audience=true",

		on + keys + "ftp": "must be an https:, http: or file: URL",
		on + keys + "file:///k\nkvorum.sasl.oauthbearer.unsecured=true":                                       "lets any client claim any identity",
		on + keys + "file:///k\nsasl.oauthbearer.jwks.endpoint.refresh.ms=0":                                  "refresh.ms must be greater than 0",
		on + keys + "file:///k\n" + line + "M required clientSecret=hunter2;":                                 "kvorum cannot load other Java classes",
		on + keys + "file:///k\n" + own + "sasl.server.callback.handler.class=io.strimzi.Handler":             "sub.claim.name selects the claim with the user name",
		on + keys + "file:///k\nsasl.oauthbearer.jwt.validator.class=com.acme.Validator":                      "Java class that validates tokens",
		on + keys + "file:///k\nsasl.server.callback.handler.class=com.acme.Handler":                          "use listener.name.LISTENER.MECHANISM.sasl.server",
		"sasl.enabled.mechanisms=PLAIN\nlistener.name.ssl.plain.sasl.server.callback.handler.class=acme.Ldap": "or create SCRAM users",
	} {
		if _, err := parseSASL(t, lines); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: got error %v, want it to contain %q", lines, err, want)
		}
	}
}

// TestListenerSessionLifetime checks that a per-mechanism config overrides a per-listener config, which overrides the unprefixed config.
func TestListenerSessionLifetime(t *testing.T) {
	const (
		on  = "sasl.enabled.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512\n"
		all = "connections.max.reauth.ms="
	)
	for lines, want := range map[string]string{
		"":              "map[]",
		all + "0":       "map[]",
		all + "-1":      "map[]",
		all + "3600000": "map[SCRAM-SHA-256:1h0m0s SCRAM-SHA-512:1h0m0s]",
		all + "3600000\nlistener.name.ssl." + all + "1000\nlistener.name.ssl.scram-sha-512." + all + "0": "map[SCRAM-SHA-256:1s]",
		"listener.name.ssl.scram-sha-512." + all +
			"999": "clients cannot reauthenticate that often; use at least 1000",
	} {
		s, err := parseSASL(t, on+lines)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(s.Sessions)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %s", lines, got, want)
		}
	}
	if n := mustNode(t, both+all+"1000\n"); !slices.Contains(n.WithoutEffect, "connections.max.reauth.ms") {
		t.Errorf("connections.max.reauth.ms is not reported as ignored without a SASL listener: %v", n.WithoutEffect)
	}
}
