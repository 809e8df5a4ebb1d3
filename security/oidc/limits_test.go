package oidc

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestErrorsDoNotEchoALargeDiscoveryResponse(t *testing.T) {
	long := strings.Repeat("x", 200_000)
	for name, serve := range map[string]http.HandlerFunc{
		"redirect": func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/"+long, http.StatusFound) },
		"header":   func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Transfer-Encoding", long) },
		"page":     func(w http.ResponseWriter, _ *http.Request) { http.Error(w, long, http.StatusBadGateway) },
		"text":     func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, long) },
		"URL": func(w http.ResponseWriter, r *http.Request) {
			if strings.Contains(r.URL.Path, long) {
				w.WriteHeader(http.StatusNotFound)
			}
			fmt.Fprintf(w, `{"issuer":%[1]q,"authorization_endpoint":%[1]q,"token_endpoint":%[1]q,"jwks_uri":"%[1]s/%[2]s"}`, "http://"+r.Host, long)
		},
	} {
		server := httptest.NewServer(serve)
		p, err := New(Settings{Issuer: server.URL, Client: "console"})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := p.getMetadata(t.Context(), false); err == nil || len(err.Error()) > 2000 {
			t.Errorf("%s: got error %.200v, want a short one", name, err)
		}
		server.Close()
	}
}
