package security_test

import (
	"testing"

	"kvorum/security/principal"
)

func TestRespell(t *testing.T) {
	const email = "1.2.840.113549.1.9.1=#1603614062,CN=till,O=Shop"
	for name, want := range map[string]string{
		"emailAddress=a@b,CN=till,O=Shop":                 email,
		"EMAILADDRESS=a@b, CN=till, O=Shop":               email,
		"subject=O = Shop, CN = till, emailAddress = a@b": email,
		"/O=Shop/CN=till/emailAddress=a@b":                email,
		`CN=M\C3\BCller`:                                  "CN=Müller",
		`CN=a, O="Shop, Inc."`:                            `CN=a,O=Shop\, Inc.`,
		`CN=a=b\\c\ `:                                     `CN=a\=b\\c\ `,
		"serialNumber=12,street=Main":                     "2.5.4.5=#13023132,STREET=Main",
		"UID=b+CN=a":                                      "CN=a+UID=b",
		"orders":                                          "orders",
		"*":                                               "*",
		"team=orders":                                     "team=orders",
	} {
		for _, name := range []string{name, want} {
			if got, differs := principal.Respell("User:" + name); got != "User:"+want || differs != (name != want) {
				t.Errorf("%s: got %s, %t; want %s", name, got, differs, want)
			}
		}
	}
}
