package bucket

import (
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"kvorum/config"
	"kvorum/config/objectstore"
)

// withoutCredentials clears the credentials of the environment, and returns the path of the missing shared credentials file.
func withoutCredentials(t *testing.T) string {
	for _, name := range []string{"AWS_ACCESS_KEY_ID", "AWS_ACCESS_KEY", "AWS_SECRET_ACCESS_KEY", "AWS_SECRET_KEY", "AWS_SESSION_TOKEN", "AWS_PROFILE"} {
		t.Setenv(name, "")
	}
	dir := t.TempDir()
	t.Setenv("AWS_CONFIG_FILE", filepath.Join(dir, "config"))
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", filepath.Join(dir, "credentials"))
	return filepath.Join(dir, "credentials")
}

// keyRecorder returns a store without static credentials, and a function that sends a request and checks the access key that signed it.
func keyRecorder(t *testing.T, file string) (*S3, func(id string)) {
	var authorization atomic.Value
	c := testConfig(serve(t, func(w http.ResponseWriter, r *http.Request, _ <-chan struct{}) {
		authorization.Store(r.Header.Get("Authorization"))
		w.WriteHeader(http.StatusNoContent)
	}))
	c.AccessKeyID, c.SecretAccessKey, c.CredentialsFile = "", "", file
	store := newS3(t, c)
	return store, func(id string) {
		t.Helper()
		check(t, store.Delete(t.Context(), "a"))
		if got := authorization.Load().(string); !strings.Contains(got, "Credential="+id+"/") {
			t.Errorf("want access key %s, got %s", id, got)
		}
	}
}

func TestEnvironmentCredentials(t *testing.T) {
	withoutCredentials(t)
	t.Setenv("AWS_ACCESS_KEY_ID", "environment")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	_, wantKey := keyRecorder(t, "")
	wantKey("environment")
}

func TestCredentialFilesAreReloaded(t *testing.T) {
	for name, format := range map[string]string{
		"shared":                   "[default]\naws_access_key_id=ID\naws_secret_access_key=secret\n",
		"plugin, saved on Windows": "\ufeffaws.access.key.id=ID \r\naws.secret.access.key=secret\r\n",
		"plugin":                   "rsm.config.storage.aws.access.key.id=ID\naws.secret.access.key=secret\n",
	} {
		t.Run(name, func(t *testing.T) {
			path, configured := withoutCredentials(t), ""
			if name != "shared" {
				configured = path
			}
			store, wantKey := keyRecorder(t, configured)
			now := time.Now()
			store.credentials.now = func() time.Time { return now }
			write := func(text string) {
				check(t, os.WriteFile(path, []byte(text), 0o600))
				now = now.Add(reloadInterval)
			}
			if err := store.Delete(t.Context(), "a"); !errors.Is(err, ErrDenied) || !strings.Contains(err.Error(), "found no credentials") {
				t.Errorf("got %v", err)
			}
			write(strings.Replace(format, "ID", "first", 1))
			wantKey("first")
			write("")
			wantKey("first")
			write(strings.Replace(format, "ID", "second", 1))
			wantKey("second")
		})
	}
}

func TestUnusableCredentialsFileIsExplained(t *testing.T) {
	for text, want := range map[string]string{
		"[default]\naws_access_key_id=ID\naws_secret_access_key=file-secret\n": "must set aws.access.key.id",
		"a\x00w\x00s\x00": "UTF-16 without a byte order mark",
		"aws.access.key.id=ID\naws.secret.access.key=file-secret\\u\n": "line 2",
	} {
		path := withoutCredentials(t)
		check(t, os.WriteFile(path, []byte(text), 0o600))
		store, _ := keyRecorder(t, path)
		err := store.Delete(t.Context(), "a")
		if !errors.Is(err, ErrDenied) || !strings.Contains(err.Error(), path) || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "-secret") {
			t.Errorf("%q: got %v, want an error with the path and %q", text, err, want)
		}
	}
}

// TestRoleIsUsedOnlyForAWS inspects the chain without using it, because the role's provider would contact the cloud's metadata service.
func TestRoleIsUsedOnlyForAWS(t *testing.T) {
	t.Parallel()
	for host, want := range map[string]bool{"127.0.0.1": false, "notamazonaws.com": false, "s3.amazonaws.com": true, "s3.eu-west-1.amazonaws.com": true} {
		if got := slices.ContainsFunc(S3Config{}.providers(host), func(p provider) bool { return p.name == "the IAM role" }); got != want {
			t.Errorf("%s: the chain contains the role: %v", host, got)
		}
	}
}

func TestS3OverTLS(t *testing.T) {
	t.Parallel()
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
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
