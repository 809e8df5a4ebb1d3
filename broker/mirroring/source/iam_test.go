package source

import (
	"testing"

	"kvorum/internal/testkit/testaws"
	"kvorum/protocol/mirror"
	_ "kvorum/security/mskiam" // In a broker, package node enables IAM authentication.
)

func TestIAMIsLimitedToListedHosts(t *testing.T) {
	testaws.Isolate(t)
	id := &identity{resolved: mirror.Credentials{"security.protocol": "SASL_SSL", "sasl.mechanism": " AWS_MSK_IAM "}}
	if err := id.load(); err != nil {
		t.Fatal(err)
	}
	static := map[string]string{awsHostsConfig: "one.example, *.Orders.example,[,"}
	for host, want := range map[string]bool{
		"one.example": true, "B-1.orders.example": true,
		"": false, "orders.example": false, "b-1.orders.example.test": false, "someone.example": false, "::1%.orders.example": false,
	} {
		if err := id.checkIAMHost(static, host); (err == nil) != want {
			t.Errorf("%q: got %v, want allowed = %v", host, err, want)
		}
		if id.checkIAMHost(nil, host) == nil {
			t.Errorf("%q is allowed by default", host)
		}
	}
}
