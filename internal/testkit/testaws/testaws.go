// Package testaws replaces AWS in tests: the sources of credentials, and the IAM authentication of Amazon MSK. A test must call Isolate before it runs
// any AWS code, which would otherwise find the developer's credentials or contact the machine's instance metadata service.
package testaws

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
)

// Region is the region of the simulated EC2 instance.
const Region = "eu-west-1"

// AWS serves every source of credentials on a loopback address. The access key ID that it issues names the source: "instance", "container", "sso", or
// ROLE-as-SESSION for STS, which denies the role "forbidden".
type AWS struct {
	t    testing.TB
	home string

	mu       sync.Mutex
	requests []string
}

// Isolate points every source of AWS credentials at a loopback server or a temporary directory until the test ends. It changes the environment, so it
// also applies to the child processes that inherit it, and the test cannot be parallel. Call it before starting nodes, so that they stop first.
//
// The chain then ends at the container endpoint. Clear AWS_CONTAINER_CREDENTIALS_FULL_URI to continue to the simulated instance metadata service.
func Isolate(t testing.TB) *AWS {
	t.Helper()
	a := &AWS{t: t, home: t.TempDir()}
	server := httptest.NewServer(http.HandlerFunc(a.serve))
	t.Cleanup(server.Close)
	// Inherited variables could override the ones below, as AWS_CONTAINER_CREDENTIALS_RELATIVE_URI and AWS_IGNORE_CONFIGURED_ENDPOINT_URLS do.
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") || strings.HasSuffix(name, "_JAVA_OPTIONS") {
			t.Setenv(name, "") // This restores the value when the test ends.
			if err := os.Unsetenv(name); err != nil {
				t.Fatal(err)
			}
		}
	}
	for _, service := range []string{"", "_STS", "_SSO", "_SSO_OIDC", "_SIGNIN"} {
		t.Setenv("AWS_ENDPOINT_URL"+service, server.URL)
	}
	t.Setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", server.URL)
	t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", server.URL+"/container")
	t.Setenv("AWS_CONFIG_FILE", a.Write("config", ""))
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", a.Write("credentials", ""))
	// The SSO token cache is always in the home directory.
	t.Setenv("HOME", a.home)
	t.Setenv("USERPROFILE", a.home)
	t.Setenv("JAVA_TOOL_OPTIONS", "-Duser.home="+a.home)
	return a
}

// Write replaces a file in the temporary ~/.aws, and returns its path.
func (a *AWS) Write(name, text string) string {
	a.t.Helper()
	file := filepath.Join(a.home, ".aws", name)
	err := os.MkdirAll(filepath.Dir(file), 0o700)
	if err == nil {
		err = os.WriteFile(file, []byte(text), 0o600)
	}
	if err != nil {
		a.t.Fatal(err)
	}
	return file
}

// Requests returns a line for each request so far, with its path, parameters and Authorization header.
func (a *AWS) Requests() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return strings.Join(a.requests, "\n")
}

// Secret returns the secret access key that Verify expects for an access key ID.
func Secret(keyID string) string { return "secret-of-" + keyID }

// SessionToken is the token of all temporary credentials. It has the characters that need escaping in a URL.
const SessionToken = "session/token+=="

func (a *AWS) serve(w http.ResponseWriter, r *http.Request) {
	action, role, expiry := r.FormValue("Action"), path.Base(r.FormValue("RoleArn")), time.Now().Add(time.Hour).UTC()
	a.mu.Lock()
	a.requests = append(a.requests, r.URL.Path+" "+r.Form.Encode()+" "+r.Header.Get("Authorization"))
	a.mu.Unlock()
	switch name := path.Base(r.URL.Path); {
	case role == "forbidden":
		http.Error(w, "<ErrorResponse><Error><Code>AccessDenied</Code></Error></ErrorResponse>", http.StatusForbidden)
	case strings.HasPrefix(action, "AssumeRole"):
		id := role + "-as-" + r.FormValue("RoleSessionName")
		fmt.Fprintf(w, "<%[1]sResponse><%[1]sResult><Credentials><AccessKeyId>%s</AccessKeyId><SecretAccessKey>%s</SecretAccessKey>"+
			"<SessionToken>%s</SessionToken><Expiration>%s</Expiration></Credentials></%[1]sResult></%[1]sResponse>",
			action, id, Secret(id), SessionToken, expiry.Format(time.RFC3339))
	case r.URL.Path == "/federation/credentials":
		fmt.Fprintf(w, `{"roleCredentials":{"accessKeyId":"sso","secretAccessKey":%q,"sessionToken":%q,"expiration":%d}}`,
			Secret("sso"), SessionToken, expiry.UnixMilli())
	case r.URL.Path == "/latest/api/token":
		w.Header().Set("X-Aws-Ec2-Metadata-Token-Ttl-Seconds", "300")
		fmt.Fprint(w, "metadata-token")
	case name == "document":
		fmt.Fprintf(w, `{"region":%q}`, Region)
	case name == "security-credentials":
		fmt.Fprint(w, "instance")
	case name == "instance", name == "container":
		fmt.Fprintf(w, `{"Code":"Success","AccessKeyId":%q,"SecretAccessKey":%q,"Token":%q,"Expiration":%q}`,
			name, Secret(name), SessionToken, expiry.Format(time.RFC3339))
	default:
		http.NotFound(w, r)
	}
}
