package protocol_test

import (
	"strings"
	"testing"

	"kvorum/protocol/mirror"
)

const jaasProperty, tokenEndpointProperty = "sasl.jaas.config", "sasl.oauthbearer.token.endpoint.url"

func TestValidateCredentials(t *testing.T) {
	large := strings.Repeat("secret", mirror.MaxCredentialsBytes/10)
	for name, c := range map[string]struct {
		credentials mirror.Credentials
		want        string
	}{
		"none": {nil, ""},
		"SCRAM over TLS": {
			mirror.Credentials{"security.protocol": "SASL_SSL", jaasProperty: `M required password="secret";`, "ssl.truststore.certificates": large}, "",
		},
		"placeholder":       {mirror.Credentials{tokenEndpointProperty: "${env:TOKEN_URL}"}, ""},
		"token endpoint":    {mirror.Credentials{tokenEndpointProperty: " HTTPS://idp.example/token"}, ""},
		"token file":        {mirror.Credentials{tokenEndpointProperty: " File:///secret"}, "must be an https or http URL"},
		"store file":        {mirror.Credentials{"ssl.keystore.location": "/secret"}, "PEM format"},
		"provider":          {mirror.Credentials{"config.providers": "secret"}, "not a supported client security property"},
		"large value":       {mirror.Credentials{"ssl.key.password": large}, "exceeds the limit of 4096 bytes"},
		"large in total":    {mirror.Credentials{"ssl.keystore.key": large, "ssl.truststore.certificates": large}, "the credentials exceed the limit"},
		"binary truststore": {mirror.Credentials{"ssl.truststore.certificates": "secret\xff"}, "not valid UTF-8"},
	} {
		checkError(t, name, c.credentials.Validate(), c.want)
	}
}

func TestValidateJAASOptions(t *testing.T) {
	for name, c := range map[string]struct {
		options map[string]string
		want    string
	}{
		"keytab":       {map[string]string{"keyTab": "/etc/mirror.keytab", "useTicketCache": "true"}, ""},
		"ticket cache": {map[string]string{"useTicketCache": "TRUE"}, "ticket cache"},
		"store file":   {map[string]string{"ssl.truststore.location": "/secret"}, "PEM format"},
	} {
		checkError(t, name, mirror.ValidateJAASOptions(c.options), c.want)
	}
}

func checkError(t *testing.T, name string, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || err != nil && (!strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret")) {
		t.Errorf("%s: got error %v, want %q and no value", name, err, want)
	}
}
