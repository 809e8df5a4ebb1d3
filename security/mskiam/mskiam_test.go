package mskiam

import (
	"crypto/sha1"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/config"
	"kvorum/internal/testkit/testaws"
	"kvorum/security/awscreds"
	"kvorum/security/login"
)

const (
	// broker is only signed. No test connects to it.
	broker = "b-1.orders.abc123.c2.kafka.us-east-2.example"
	roles  = "arn:aws:iam::123456789012:role/"
)

func withOptions(name, options string) (*Mechanism, error) {
	return New(map[string]string{"sasl.mechanism": name, "sasl.jaas.config": "IAMLoginModule required " + options + ";"})
}

func sign(t *testing.T, m *Mechanism, host string) testaws.Request {
	t.Helper()
	_, message, err := m.Authenticate(t.Context(), host)
	if err != nil {
		t.Fatal(err)
	}
	r, err := testaws.Verify(m.Name(), message)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func profile(name, keyID string) string {
	return fmt.Sprintf("[%s]\naws_access_key_id=%s\naws_secret_access_key=%s\n", name, keyID, testaws.Secret(keyID))
}

func TestIsolationReachesChildProcesses(t *testing.T) {
	t.Setenv("AWS_PROFILE", "inherited")
	t.Setenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "/inherited")
	testaws.Isolate(t)
	out, err := exec.CommandContext(t.Context(), "env").Output()
	if err != nil || !strings.Contains(string(out), "AWS_EC2_METADATA_SERVICE_ENDPOINT=") {
		t.Fatalf("the child has no metadata endpoint: %v", err)
	}
	for line := range strings.Lines(string(out)) {
		name, value, _ := strings.Cut(line, "=")
		if (strings.HasPrefix(name, "AWS_") || name == "HOME") && !strings.HasPrefix(value, "http://127.0.0.1:") && !strings.Contains(value, t.Name()) {
			t.Errorf("%s is neither a loopback address nor a temporary path", name)
		}
	}
}

func TestCredentialSources(t *testing.T) {
	type variables = map[string]string
	keys := variables{"AWS_ACCESS_KEY_ID": "environment", "AWS_SECRET_ACCESS_KEY": testaws.Secret("environment")}
	for keyID, c := range map[string]struct {
		options, request string
		env              variables
	}{
		"container":         {},
		"instance":          {env: variables{"AWS_CONTAINER_CREDENTIALS_FULL_URI": ""}},
		"environment":       {env: keys, options: "awsDebugCreds=true"},
		"file":              {env: keys, options: "awsProfileName=static"},
		"sso":               {env: variables{"AWS_PROFILE": "sso"}},
		"pod-as-kvorum":     {options: "awsProfileName=pod", request: "WebIdentityToken=jwt"},
		"chained-as-kvorum": {options: "awsProfileName=chained", request: "Credential=file/"},
		"reader-as-kvorum":  {options: `awsRoleArn="` + roles + `reader" awsStsRegion="us-west-2"`, request: "/us-west-2/sts/"},
		"reader-as-me":      {options: `awsRoleArn="` + roles + `reader" awsRoleSessionName=me awsRoleExternalId=ext`, request: "ExternalId=ext"},
		"keyed-as-kvorum":   {options: `awsRoleArn="` + roles + `keyed" awsRoleAccessKeyId=own awsRoleSecretAccessKey=s`, request: "Credential=own/"},
	} {
		t.Run(keyID, func(t *testing.T) {
			a := testaws.Isolate(t)
			a.Write("credentials", profile("static", "file"))
			a.Write("config", "[profile chained]\nsource_profile=static\nrole_arn="+roles+"chained\n"+
				"[profile pod]\nrole_arn="+roles+"pod\nweb_identity_token_file="+a.Write("jwt", "jwt")+"\n"+
				"[profile sso]\nsso_session=work\nsso_account_id=1\nsso_role_name=r\n"+
				"[sso-session work]\nsso_region=eu-west-1\nsso_start_url=http://127.0.0.1\n")
			a.Write(fmt.Sprintf("sso/cache/%x.json", sha1.Sum([]byte("work"))), `{"accessToken":"t","expiresAt":"2200-01-01T00:00:00Z"}`)
			for name, value := range c.env {
				t.Setenv(name, value)
			}
			for name, host := range map[string]string{login.IAMMechanism: broker, config.OAuthBearer: "kafka.us-east-2.amazonaws.com"} {
				m, err := withOptions(name, c.options)
				if err != nil {
					t.Fatal(err)
				}
				r := sign(t, m, broker+":9098")
				if temporary := a.Requests() != ""; r.KeyID != keyID || r.Host != host || r.Query.Has("X-Amz-Security-Token") != temporary {
					t.Errorf("%s: got %+v", name, r)
				}
			}
			if !strings.Contains(a.Requests(), c.request) {
				t.Errorf("no request contains %q:\n%s", c.request, a.Requests())
			}
		})
	}
}

func TestRegion(t *testing.T) {
	testaws.Isolate(t)
	for _, c := range []struct{ host, configured, want string }{
		{broker, "ap-south-1", "us-east-2"},
		{"boot-abc.c1.kafka-serverless.us-gov-west-1.example", "", "us-gov-west-1"},
		{"b.prod-kafka-1.example", "ap-south-1", "ap-south-1"},
		{"b.prod-kafka-1.example", "", testaws.Region},
	} {
		t.Setenv("AWS_REGION", c.configured)
		m, _ := withOptions(login.IAMMechanism, "")
		if got := sign(t, m, c.host).Region; got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

// The container endpoint works in this test, so it also shows that a profile or a role that fails does not fall back to another identity.
func TestSigningErrors(t *testing.T) {
	testaws.Isolate(t).Write("config", "[profile broken]\ncredential_process=echo top-secret\n[profile empty]\nregion=eu-west-1\n")
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	for options, want := range map[string]string{
		"": "set AWS_REGION", "awsProfileName=missing": "missing", "awsProfileName=broken": "credential_process",
		`awsRoleArn="` + roles + `forbidden"`: "AccessDenied", "awsProfileName=empty": "has no credentials",
	} {
		m, _ := withOptions(login.IAMMechanism, options)
		_, _, err := m.Authenticate(t.Context(), "localhost")
		if !errors.Is(err, login.ErrIAMSigning) || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "top-secret") {
			t.Errorf("%s: got %v, want %q and no secret", options, err, want)
		}
	}
}

func TestInvalidOptions(t *testing.T) {
	for options, want := range map[string]string{
		"awsRoleARN=r": "does not support", "awsRoleArn=r awsProfileName=p": "both set", `awsStsRegion="eu-west-1.example/"`: "name of a region",
		"awsRoleAccessKeyId=k awsRoleSecretAccessKey=s": "requires all", "awsRoleArn=r awsRoleAccessKeyId=k": "requires all",
	} {
		if _, err := parseOptions("M required " + options + ";"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", options, err, want)
		}
	}
}

func TestRotatedFileIsReadAgain(t *testing.T) {
	a := testaws.Isolate(t)
	synctest.Test(t, func(t *testing.T) {
		m, _ := withOptions(login.IAMMechanism, "awsProfileName=rotated")
		for _, keyID := range []string{"first", "second"} {
			a.Write("credentials", profile("rotated", keyID))
			if got := sign(t, m, broker).KeyID; got != keyID {
				t.Errorf("signed with %s, want %s", got, keyID)
			}
			time.Sleep(awscreds.RereadInterval)
		}
		a.Write("credentials", "")
		sign(t, m, broker)
		time.Sleep(staticLifetime)
		if _, _, err := m.Authenticate(t.Context(), broker); !errors.Is(err, login.ErrIAMSigning) {
			t.Errorf("got %v after the profile was removed", err)
		}
	})
}
