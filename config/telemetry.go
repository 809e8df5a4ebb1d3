package config

import (
	"regexp"
	"strings"
)

const (
	telemetryEnable   = "kvorum.telemetry.enable"
	telemetryEndpoint = "kvorum.telemetry.otlp.endpoint"
	telemetryHeaders  = "kvorum.telemetry.otlp.headers"
	telemetryCAFile   = "kvorum.telemetry.otlp.ca.file"
)

// telemetryKeys defines kvorum's configs for the metrics that clients push (KIP-714).
var telemetryKeys = table(ScopeNode, []Key{
	{Name: telemetryEnable, Type: Boolean, Default: is("true"), Effect: OnBroker,
		Doc: "Whether the broker serves the client telemetry APIs (KIP-714). Clients push metrics only if a client metrics subscription matches them."},
	{Name: telemetryEndpoint, Type: String, Default: is(""), Effect: OnBroker,
		Doc: "URL of an OTLP/HTTP receiver to which the broker forwards client metrics, such as https://collector.example.com:4318. A URL without a path " +
			"uses /v1/metrics. Empty disables forwarding."},
	{Name: telemetryHeaders, Type: Password, Default: unset, Effect: OnBroker,
		Doc: "HTTP headers for kvorum.telemetry.otlp.endpoint, as comma-separated NAME=VALUE pairs, such as Authorization=Bearer TOKEN."},
	{Name: telemetryCAFile, Type: String, Default: is(""), Effect: OnBroker,
		Doc: "PEM file with the CAs that sign the certificate of kvorum.telemetry.otlp.endpoint. Empty means the system's CAs."},
})

// Telemetry configures the handling of the metrics that clients push.
type Telemetry struct {
	Enabled bool
	// MaxBytes limits the size of a push, both before and after decompression.
	MaxBytes int
	OTLP     OTLP
}

// OTLP configures forwarding to an OTLP/HTTP receiver.
type OTLP struct {
	// URL includes the path and contains no credentials. It is empty if forwarding is disabled.
	URL string
	// Headers can contain credentials, so they must not be logged.
	Headers map[string]string
	CAFile  string
}

var (
	// otlpURLSyntax captures the origin and the path. It excludes credentials and queries, because the URL appears in logs and health reports.
	otlpURLSyntax = regexp.MustCompile(`^(https?://(?:[\w.-]+|\[[[:xdigit:]:.]+\])(?::\d{1,5})?)((?:/[\w.~:@+=-]*)*)$`)
	// headerSyntax captures the name and the value of an HTTP header.
	headerSyntax = regexp.MustCompile(`^\s*([\w.-]+)\s*=\s*([ -~]*?)\s*$`)
)

func (p *nodeParser) telemetry(n *Node) Telemetry {
	t := Telemetry{Enabled: p.value(telemetryEnable).Bool, MaxBytes: p.int("telemetry.max.bytes")}
	if t.Enabled && p.value(telemetryEndpoint).Text != "" {
		t.OTLP = p.otlp()
		return t
	}
	for _, name := range []string{telemetryEndpoint, telemetryHeaders, telemetryCAFile} {
		if p.value(name).Text != "" {
			n.WithoutEffect = append(n.WithoutEffect, name)
		}
	}
	return t
}

func (p *nodeParser) otlp() OTLP {
	o := OTLP{URL: p.value(telemetryEndpoint).Text, Headers: map[string]string{}, CAFile: p.value(telemetryCAFile).Text}
	switch parts := otlpURLSyntax.FindStringSubmatch(o.URL); {
	case parts == nil:
		p.fail(telemetryEndpoint, "%s: expected http[s]://HOST[:PORT][/PATH]; put credentials in %s", telemetryEndpoint, telemetryHeaders)
	case o.CAFile != "" && !strings.HasPrefix(o.URL, "https:"):
		p.fail(telemetryCAFile, "%s needs an https URL in %s", telemetryCAFile, telemetryEndpoint)
	case len(parts[2]) <= 1:
		o.URL = parts[1] + "/v1/metrics"
	}
	for i, pair := range strings.Split(p.value(telemetryHeaders).Text, ",") {
		if parts := headerSyntax.FindStringSubmatch(pair); parts != nil {
			o.Headers[parts[1]] = parts[2]
		} else if strings.TrimSpace(pair) != "" {
			p.fail(telemetryHeaders, "%s: entry %d is not of the form NAME=VALUE in printable ASCII", telemetryHeaders, i+1)
		}
	}
	return o
}
