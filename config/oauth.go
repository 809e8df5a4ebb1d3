package config

import (
	"slices"
	"strings"
	"time"

	"kvorum/config/jaas"
)

// OAuth configures which OAUTHBEARER tokens a listener accepts.
type OAuth struct {
	// Keys is the file:, http: or https: URL of the provider's signing keys (JWKS). It is empty if unsigned tokens are accepted.
	Keys string
	// Refresh is the interval at which the keys are reloaded. Backoff and MaxBackoff are the initial and maximum delay after a failure.
	Refresh, Backoff, MaxBackoff time.Duration
	// TLS holds the ssl.* properties for fetching an https: URL.
	TLS map[string]string
	// Issuer is the required iss claim, and Audience lists the accepted aud claims. Each is empty only if the operator has waived its check, or if
	// unsigned tokens are accepted.
	Issuer   string
	Audience []string
	// ClockSkew is the allowed difference between the provider's clock and this node's clock.
	ClockSkew time.Duration
	// Subject and Scope are the names of the claims that hold the user name and the scope.
	Subject, Scope string
}

const (
	oauthPrefix  = "sasl.oauthbearer."
	unsecuredKey = "kvorum.sasl.oauthbearer.unsecured"
	handlerKey   = "sasl.server.callback.handler.class"
)

// oauth reads a listener's OAUTHBEARER configs.
func (p *nodeParser) oauth(listener string) *OAuth {
	value := func(name string) Value { v, _ := p.mechanismValue(listener, OAuthBearer, oauthPrefix+name); return v }
	o := &OAuth{
		Keys: value("jwks.endpoint.url").Text, Refresh: milliseconds(value("jwks.endpoint.refresh.ms").Int),
		Backoff:    milliseconds(value("jwks.endpoint.retry.backoff.ms").Int),
		MaxBackoff: milliseconds(value("jwks.endpoint.retry.backoff.max.ms").Int),
		Issuer:     value("expected.issuer").Text, Audience: value("expected.audience").List,
		ClockSkew: time.Duration(max(0, value("clock.skew.seconds").Int)) * time.Second,
		Subject:   value("sub.claim.name").Text, Scope: value("scope.claim.name").Text,
		TLS: map[string]string{},
	}
	if line, _, ok := p.login(listener, OAuthBearer, "OAuthBearerLoginModule"); ok {
		for option, text := range line.Options {
			if strings.HasPrefix(option, "ssl.") {
				o.TLS[option] = text
			}
		}
	}
	p.checkJWKS(listener, o)
	for _, claim := range []struct {
		name string
		set  bool
	}{{"issuer", strings.TrimSpace(o.Issuer) != ""}, {"audience", len(o.Audience) > 0}} {
		if expected := oauthPrefix + "expected." + claim.name; o.Keys != "" && !claim.set && !value("allow.unverified."+claim.name).Bool {
			p.fail(expected, "listener %s: OAUTHBEARER would accept tokens that the provider has signed for any %s; set %s, or waive the check with "+
				"%sallow.unverified.%[2]s=true", listener, claim.name, expected, oauthPrefix)
		}
	}
	return o
}

// checkJWKS validates the source of the keys that verify tokens.
func (p *nodeParser) checkJWKS(listener string, o *OAuth) {
	_, by := p.mechanismValue(listener, OAuthBearer, oauthPrefix+"jwks.endpoint.url")
	unsecured := p.value(unsecuredKey).Bool
	scheme, _, _ := strings.Cut(o.Keys, ":")
	switch {
	case unsecured && o.Keys != "":
		p.fail(unsecuredKey, "listener %s: %s lets any client claim any identity and conflicts with %s; remove one of them", listener, unsecuredKey, by)
	case !unsecured && o.Keys == "":
		p.fail(by, "listener %s: OAUTHBEARER needs the provider's signing keys; set %s to the provider's jwks_uri or to file:///PATH", listener, by)
	case !unsecured && !slices.Contains([]string{"file", "http", "https"}, strings.ToLower(scheme)):
		p.fail(by, "listener %s: %s must be an https:, http: or file: URL", listener, by)
	case !unsecured && o.Refresh <= 0:
		p.fail(oauthPrefix+"jwks.endpoint.refresh.ms", "listener %s: %sjwks.endpoint.refresh.ms must be greater than 0", listener, oauthPrefix)
	}
}

// login parses the JAAS config for one mechanism of a listener. ok is false if the config is missing or invalid. An invalid config is also recorded
// as an error.
func (p *nodeParser) login(listener, mechanism, module string) (line jaas.Login, key string, ok bool) {
	p.useJAASFile(listener, mechanism)
	key = ownKey(listener, mechanism, jaasKey)
	text, set := p.layers.Static[key]
	if !set {
		return line, key, false
	}
	line, err := jaas.Parse(text)
	if err != nil {
		p.fail(key, "listener %s: %s: %w", listener, key, err)
		return line, key, false
	}
	if !strings.HasSuffix("."+line.Module, "."+module) { // the same options may mean something else to another module
		p.fail(key, "listener %s: %s: %s needs the login module %s; kvorum cannot load other Java classes", listener, key, mechanism, module)
		return line, key, false
	}
	return line, key, true
}

// builtIn lists, by config name, the Java classes and algorithms whose behavior kvorum implements.
var builtIn = map[string][]string{
	handlerKey: {
		"org.apache.kafka.common.security.plain.internals.PlainServerCallbackHandler",
		"org.apache.kafka.common.security.scram.internals.ScramServerCallbackHandler",
		"org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler",
		"org.apache.kafka.common.security.oauthbearer.secured.OAuthBearerValidatorCallbackHandler",
	},
	"sasl.login.callback.handler.class": {
		"org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler",
		"org.apache.kafka.common.security.oauthbearer.secured.OAuthBearerLoginCallbackHandler",
	},
	"ssl.provider":               {"SunJSSE"},
	"ssl.trustmanager.algorithm": {"SunX509", "SunPKIX", "X509", "X.509"},
	"ssl.engine.factory.class":   {"org.apache.kafka.common.security.ssl.DefaultSslEngineFactory"},
	oauthPrefix + "jwt.validator.class": {
		"org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator", "org.apache.kafka.common.security.oauthbearer.BrokerJwtValidator",
	},
}

// handlerAlternatives suggests, for each mechanism, a replacement for a custom server callback handler.
var handlerAlternatives = map[string]string{
	Plain:       "define the users in " + jaasKey + ", or create SCRAM users",
	ScramSHA256: "create the users with kafka-configs",
	ScramSHA512: "create the users with kafka-configs",
	OAuthBearer: "remove the config and validate signed tokens with " + oauthPrefix + "*, where sub.claim.name selects the claim with the user name",
	GSSAPI:      "remove the config and map user names with sasl.kerberos.principal.to.local.rules",
}

// handler rejects a custom server callback handler class.
func (p *nodeParser) handler(listener, mechanism string) {
	key := ownKey(listener, mechanism, handlerKey)
	if class := strings.TrimSpace(p.layers.Static[key]); class != "" && !slices.Contains(builtIn[handlerKey], class) {
		p.fail(key, "listener %s: %s=%s: kvorum cannot load Java classes; %s", listener, key, class, handlerAlternatives[mechanism])
	}
}
