package config

import (
	"reflect"
	"strings"
	"testing"
)

func TestOTLPConfigs(t *testing.T) {
	const endpoint, headers = telemetryEndpoint + "=", "\n" + telemetryHeaders + "="
	for lines, want := range map[string]OTLP{
		"": {},
		endpoint + "https://a.example\n" + telemetryEnable + "=false":     {},
		endpoint + "http://[::1]:4318/":                                   {URL: "http://[::1]:4318/v1/metrics", Headers: map[string]string{}},
		endpoint + "https://a.example/otlp" + headers + "A=Basic x==, b=": {URL: "https://a.example/otlp", Headers: map[string]string{"A": "Basic x==", "b": ""}},
	} {
		if got := mustNode(t, both+lines+"\n").Broker.Telemetry.OTLP; !reflect.DeepEqual(got, want) {
			t.Errorf("%q: got %+v, want %+v", lines, got, want)
		}
	}
	for _, lines := range []string{
		endpoint + "a.example:4318", endpoint + "https://user:hunter2@a.example", endpoint + "https://a.example/?key=hunter2",
		endpoint + "https://a.example" + headers + "Authorization: hunter2", endpoint + "http://a.example\n" + telemetryCAFile + "=ca.pem",
	} {
		if _, err := parseNode(t, both+lines+"\n"); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: got %v, want an error without the secret", lines, err)
		}
	}
}

func TestSubscriptionPatternsMatchLikeJava(t *testing.T) {
	for _, c := range []struct{ pattern, matching, other string }{
		{"app", "app", "app-1"}, {"a|ab", "ab", "abc"}, {`\Qa.b`, "a.b", "axb"}, {`(?i)APP-\d+`, "app-12", "app-"}, {`[\[&]+`, "[&", "a"},
	} {
		s, err := ParseClientSubscription(map[string]string{"match": "client_id=overridden, client_id = " + c.pattern})
		if err != nil || !s.Match["client_id"].MatchString(c.matching) || s.Match["client_id"].MatchString(c.other) {
			t.Errorf("%s must match %q and not %q, but compiled to %v, %v", c.pattern, c.matching, c.other, s.Match, err)
		}
	}
	for _, javaOnly := range []string{`(?!test).*`, `(a)\1`, `a*+`, `[a-z&&[^b]]`, `[a[b]]`} {
		configs := map[string]string{"match": "client_id=" + javaOnly}
		if _, err := ParseClientSubscription(configs); err == nil || ValidateClientMetrics("s", configs) != nil {
			t.Errorf("%s must be valid for a controller but not for a broker: %v", javaOnly, err)
		}
	}
}
