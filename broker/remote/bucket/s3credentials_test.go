package bucket

import (
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/config"
	"kvorum/config/objectstore"
	"kvorum/internal/testkit/testaws"
	"kvorum/security/awscreds"
)

// withoutKeys returns a store without static credentials. Its server is on the loopback interface, but counts as Amazon S3 if amazon is true. The
// server denies every request and quotes its Authorization header.
func withoutKeys(t *testing.T, file string, source objectstore.CredentialSource, amazon bool) *S3 {
	c := testConfig(serve(t, func(w http.ResponseWriter, r *http.Request, _ <-chan struct{}) {
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprintf(w, "<Error><Code>Signed</Code><Message>%s</Message></Error>", r.Header.Get("Authorization"))
	}))
	c.AccessKeyID, c.SecretAccessKey, c.CredentialsFile, c.Credentials = "", "", file, source
	store := newS3(t, c)
	store.credentials.amazon = store.credentials.amazon || amazon
	return store
}

func TestS3CredentialSources(t *testing.T) {
	const (
		roles    = "arn:aws:iam::123456789012:role/"
		keys     = "AWS_ACCESS_KEY_ID=environment AWS_SECRET_ACCESS_KEY=key-secret "
		pod      = "AWS_ROLE_ARN=" + roles + "pod AWS_WEB_IDENTITY_TOKEN_FILE=JWT "
		instance = "AWS_CONTAINER_CREDENTIALS_FULL_URI= "
	)
	for _, c := range []struct {
		env, want              string
		source                 objectstore.CredentialSource
		otherService, requests bool
	}{
		{env: keys + "AWS_PROFILE=static", want: "=environment/"},
		{env: pod + "AWS_PROFILE=static", want: "=file/"},
		{env: "AWS_PROFILE=chained", want: "=chained-as-kvorum/", requests: true},
		{env: "AWS_PROFILE=denied", want: "AccessDenied", requests: true},
		{env: "AWS_PROFILE=broken", want: "credential_process"},
		{env: "AWS_PROFILE=missing", want: "=container/", requests: true},
		{env: "AWS_PROFILE=missing", source: objectstore.Profile, want: "missing"},
		{env: "AWS_PROFILE=missing", otherService: true, want: "missing"},
		{env: "AWS_PROFILE=process", want: "=process/"},
		{env: "AWS_PROFILE=process PATH=", want: "=process/"},
		{env: "AWS_PROFILE=empty", want: "=container/", requests: true},
		{env: "AWS_PROFILE=default", want: "=container/", requests: true},
		{env: "AWS_PROFILE=misspelled", source: objectstore.Role, want: "=container/", requests: true},
		{env: pod, want: "=pod-as-kvorum/", requests: true},
		{env: instance, want: "=instance/", requests: true},
		{env: instance + "AWS_EC2_METADATA_DISABLED=true", want: "disabled"},
		{env: pod, otherService: true, want: "found no credentials"},
		{env: "AWS_PROFILE=empty", otherService: true, want: "found no credentials"},
		{env: "AWS_PROFILE=static", source: objectstore.Environment, want: "found no credentials"},
		{env: keys + "AWS_PROFILE=static", source: objectstore.Profile, want: "=file/"},
		{env: keys, source: objectstore.Profile, want: "found no credentials"},
		{env: keys, source: objectstore.Role, want: "=container/", requests: true},
		{env: keys + pod, source: objectstore.Role, want: "=pod-as-kvorum/", requests: true},
		{env: keys + instance, source: objectstore.Role, want: "=instance/", requests: true},
	} {
		t.Run(c.want, func(t *testing.T) {
			a := testaws.Isolate(t)
			a.Write("credentials", "[static]\naws_access_key_id=file\naws_secret_access_key=file-secret\n")
			a.Write("config", "[profile chained]\nsource_profile=static\nrole_arn="+roles+"chained\n[profile empty]\nregion=eu-west-1\n"+
				"[profile process]\ncredential_process=/bin/cat "+a.Write("output", `{"Version":1,"AccessKeyId":"process","SecretAccessKey":"a"}`)+"\n"+
				"[profile denied]\nsource_profile=static\nrole_arn="+roles+"forbidden\n[profile broken]\ncredential_process=echo top-secret\n")
			for variable := range strings.FieldsSeq(c.env) {
				name, value, _ := strings.Cut(variable, "=")
				t.Setenv(name, strings.ReplaceAll(value, "JWT", a.Write("jwt", "jwt")))
			}
			err := withoutKeys(t, "", c.source, !c.otherService).Delete(t.Context(), "a")
			if !errors.Is(err, ErrDenied) || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "-secret") || c.requests != (a.Requests() != "") {
				t.Errorf("%+v: got %v after the requests %q", c, err, a.Requests())
			}
		})
	}
}

func TestCredentialFilesAreReloaded(t *testing.T) {
	a := testaws.Isolate(t)
	for name, format := range map[string]string{
		"credentials":              "[default]\naws_access_key_id=ID\naws_secret_access_key=secret\n",
		"plugin, saved on Windows": "\ufeffaws.access.key.id=ID \r\naws.secret.access.key=secret\r\n",
		"plugin":                   "rsm.config.storage.aws.access.key.id=ID\naws.secret.access.key=secret\n",
	} {
		synctest.Test(t, func(t *testing.T) {
			source := s3Credentials{amazon: true, cache: awscreds.NewCache(0)}
			if name != "credentials" {
				source.config.CredentialsFile = a.Write(name, "")
			}
			for _, step := range []struct{ text, id string }{{format, "first"}, {"", "first"}, {format, "second"}} {
				a.Write(name, strings.Replace(step.text, "ID", step.id, 1))
				time.Sleep(awscreds.RereadInterval)
				if got, err := source.Retrieve(t.Context()); err != nil || got.AccessKeyID != step.id {
					t.Errorf("%s: got %q, %v; want %s", name, got.AccessKeyID, err, step.id)
				}
			}
		})
	}
}

func TestUnusableCredentialsFileIsExplained(t *testing.T) {
	for text, want := range map[string]string{
		"[default]\naws_access_key_id=ID\naws_secret_access_key=file-secret\n": "must set aws.access.key.id",
		"a\x00w\x00s\x00": "UTF-16 without a byte order mark",
		"aws.access.key.id=ID\naws.secret.access.key=file-secret\\u\n": "line 2",
	} {
		path := testaws.Isolate(t).Write("plugin", text)
		err := withoutKeys(t, path, objectstore.DefaultChain, false).Delete(t.Context(), "a")
		if !errors.Is(err, ErrDenied) || !strings.Contains(err.Error(), path) || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "-secret") {
			t.Errorf("%q: got %v, want an error with the path and %q", text, err, want)
		}
	}
}

func TestRoleIsUsedOnlyForAWS(t *testing.T) {
	t.Parallel()
	for host, want := range map[string]bool{"127.0.0.1": false, "notamazonaws.com": false, "s3.amazonaws.com": true, "s3.eu-west-1.amazonaws.com": true} {
		if got := endpointOf(&url.URL{Host: host}).amazon; got != want {
			t.Errorf("%s: the chain contains the role: %v", host, got)
		}
	}
}

func TestS3OverTLS(t *testing.T) {
	t.Parallel()
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("ETag", `"a"`)
	}))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	t.Cleanup(server.Close)
	c := testConfig(server.URL)
	if err := newS3(t, c).Put(t.Context(), "a", strings.NewReader("a"), 1); err == nil || !strings.Contains(err.Error(), "certificate") {
		t.Errorf("an unknown CA gives %v", err)
	}
	trusting := newS3(t, c)
	trusting.transport.TLSClientConfig.RootCAs = server.Client().Transport.(*http.Transport).TLSClientConfig.RootCAs
	put(t, trusting, "a", content(10))
	c.SkipCertificateCheck = true
	put(t, newS3(t, c), "a", content(10))
}

func TestOpenToleratesMissingRoot(t *testing.T) {
	t.Parallel()
	root := filepath.Join(t.TempDir(), "root")
	store, err := Open(config.RemoteStore{Directory: root})
	check(t, err)
	for operation, err := range everyOperation(t.Context(), store, "a") {
		if err == nil || errors.Is(err, ErrNotFound) {
			t.Errorf("%s: got %v", operation, err)
		}
	}
	check(t, os.Mkdir(root, 0o700))
	put(t, store, "a", content(10))
	wantContent(t, store, "a", content(10))
	if store, err := Open(objectstore.Location{}); err == nil || store != nil {
		t.Errorf("an empty location gives %v, %v", store, err)
	}
}

func TestContainerTokenNeedsTLSOrALocalEndpoint(t *testing.T) {
	t.Parallel()
	for endpoint, want := range map[string]bool{"http://[::1]:80/a": true, "https://agent.example": true, "http://agent.example": false, ":": false} {
		if mayReceiveToken(endpoint) != want {
			t.Errorf("%s: want %v", endpoint, want)
		}
	}
}
