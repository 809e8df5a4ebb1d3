package mskiam

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"kvorum/internal/bounded/readall"
	"kvorum/internal/testkit/testaws"
)

func TestLargeResponseOfACredentialSourceIsRejected(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body) // Closing a connection with unread input resets it, which discards the response.
		fmt.Fprint(w, strings.Repeat(" ", 2<<20))
	}))
	defer server.Close()
	for _, variable := range []string{"AWS_CONTAINER_CREDENTIALS_FULL_URI", "AWS_EC2_METADATA_SERVICE_ENDPOINT", "AWS_ENDPOINT_URL_STS"} {
		t.Run(variable, func(t *testing.T) {
			testaws.Isolate(t)
			t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", "")
			t.Setenv(variable, server.URL)
			if _, err := (options{role: roles + "app"}).resolve(t.Context(), "us-east-2"); !errors.As(err, new(*readall.TooLargeError)) {
				t.Errorf("got error %v", err)
			}
		})
	}
}
