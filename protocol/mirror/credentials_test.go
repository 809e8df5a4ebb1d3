package mirror

import (
	"strings"
	"testing"
)

func TestValidateCredentials(t *testing.T) {
	large := strings.Repeat("secret", MaxCredentialsBytes/10)
	for name, c := range map[string]struct {
		credentials Credentials
		want        string
	}{
		"none":              {nil, ""},
		"SCRAM over TLS":    {Credentials{"security.protocol": "SASL_SSL", jaasProperty: `M required password="secret";`, "ssl.truststore.certificates": large}, ""},
		"placeholder":       {Credentials{tokenEndpointProperty: "${env:TOKEN_URL}"}, ""},
		"token endpoint":    {Credentials{tokenEndpointProperty: " HTTPS://idp.example/token"}, ""},
		"token file":        {Credentials{tokenEndpointProperty: " File:///secret"}, "must be an https or http URL"},
		"store file":        {Credentials{"ssl.keystore.location": "/secret"}, "PEM format"},
		"provider":          {Credentials{"config.providers": "secret"}, "not a supported client security property"},
		"large value":       {Credentials{"ssl.key.password": large}, "exceeds the limit of 4096 bytes"},
		"large in total":    {Credentials{"ssl.keystore.key": large, "ssl.truststore.certificates": large}, "the credentials exceed the limit"},
		"binary truststore": {Credentials{"ssl.truststore.certificates": "secret\xff"}, "not valid UTF-8"},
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
		checkError(t, name, ValidateJAASOptions(c.options), c.want)
	}
}

func checkError(t *testing.T, name string, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || err != nil && (!strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret")) {
		t.Errorf("%s: got error %v, want %q and no value", name, err, want)
	}
}
