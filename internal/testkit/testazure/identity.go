// Package testazure replaces Azure in tests: Blob Storage with Microsoft's emulator Azurite, and the sources of credentials with a loopback server. A test
// must call Isolate before it opens a container without a key or a SAS token, because the SDK would otherwise find the developer's credentials or
// contact the machine's instance metadata service.
package testazure

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// Token is the access token of the simulated managed identity.
const Token = "managed-identity-token"

// Identity is a simulated managed identity.
type Identity struct {
	// Denied makes the requests for a token fail.
	Denied atomic.Bool
}

// Isolate reduces Azure's credential chain to a managed identity on a loopback server until the test ends. It changes the environment, so it also applies
// to the child processes that inherit it, and the test cannot be parallel.
func Isolate(t testing.TB) *Identity {
	t.Helper()
	identity := new(Identity)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if identity.Denied.Load() {
			http.Error(w, `{"error":"identity_not_found"}`, http.StatusBadRequest)
			return
		}
		fmt.Fprintf(w, `{"access_token":%q,"expires_on":"%d","resource":%q,"token_type":"Bearer"}`,
			Token, time.Now().Add(time.Hour).Unix(), r.FormValue("resource"))
	}))
	t.Cleanup(server.Close)
	for _, variable := range os.Environ() {
		name, _, _ := strings.Cut(variable, "=")
		if family, _, _ := strings.Cut(name, "_"); family == "AZURE" || family == "IDENTITY" || family == "MSI" || family == "IMDS" {
			t.Setenv(name, "") // This restores the value when the test ends.
			if err := os.Unsetenv(name); err != nil {
				t.Fatal(err)
			}
		}
	}
	// The other sources run Azure's command-line tools, or validate their authority at a host of Microsoft.
	t.Setenv("AZURE_TOKEN_CREDENTIALS", "ManagedIdentityCredential")
	// With these two variables, the SDK uses the protocol of App Service instead of the instance metadata service.
	t.Setenv("IDENTITY_ENDPOINT", server.URL)
	t.Setenv("IDENTITY_HEADER", "test")
	// The SDK caches the tokens of an identity for the whole process.
	t.Setenv("AZURE_CLIENT_ID", rand.Text())
	return identity
}
