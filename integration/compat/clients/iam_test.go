//go:build processes

package clients

import (
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"kvorum/config"
	"kvorum/integration/kit/peer"
	"kvorum/internal/testkit/testaws"
	"kvorum/internal/testkit/testtier"
	"kvorum/security/login"
	"kvorum/security/mskiam"
)

// TestIAMRequestsMatchAWSLibrary checks that kvorum signs the same requests as aws-msk-iam-auth, and that one verifier accepts both signatures.
func TestIAMRequestsMatchAWSLibrary(t *testing.T) {
	testtier.Soak(t)
	const version, host = "2.4.0", "b-1.orders.abc123.c2.kafka." + testaws.Region + ".example"
	jars, err := peer.Installed("aws-msk-iam-auth-"+version, []string{"java", "mvn"}, func(dir string) error {
		return peer.Install("mvn", "-q", "-B", "-f", program(t, "iam.xml"), "-Diam.version="+version, "-Dkafka.version="+string(peer.V43),
			"dependency:copy-dependencies", "-DoutputDirectory="+dir)
	})
	testtier.Needs(t, "aws-msk-iam-auth", err)

	testaws.Isolate(t)
	t.Setenv("AWS_REGION", testaws.Region)
	t.Setenv("AWS_ACCESS_KEY_ID", "static")
	t.Setenv("AWS_SECRET_ACCESS_KEY", testaws.Secret("static"))
	t.Setenv("AWS_SESSION_TOKEN", testaws.SessionToken)
	out, err := output(t.Context(), nil, "java", "-cp", filepath.Join(jars, "*"), program(t, "SignIAM.java"), host)
	if err != nil {
		t.Fatal(err)
	}
	payload, token, _ := strings.Cut(strings.TrimSpace(string(out)), "\n")
	for name, theirs := range map[string]string{login.IAMMechanism: payload, config.OAuthBearer: token} {
		m, err := mskiam.New(map[string]string{"sasl.mechanism": name})
		if err != nil {
			t.Fatal(err)
		}
		_, ours, err := m.Authenticate(t.Context(), host)
		if err != nil {
			t.Fatal(err)
		}
		if got, want := verifiedWithoutTimes(t, name, ours), verifiedWithoutTimes(t, name, []byte(theirs)); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, want %+v", name, got, want)
		}
	}
}

// verifiedWithoutTimes checks the signature of a request, and clears the values that depend on the clock.
func verifiedWithoutTimes(t *testing.T, mechanism string, message []byte) testaws.Request {
	t.Helper()
	r, err := testaws.Verify(mechanism, message)
	if err != nil {
		t.Fatalf("%s: %v: %q", mechanism, err, message)
	}
	for _, name := range []string{"X-Amz-Date", "X-Amz-Credential", "X-Amz-Expires"} {
		clear(r.Query[name])
	}
	return r
}
