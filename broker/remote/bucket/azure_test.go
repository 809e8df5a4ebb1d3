package bucket

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/sas"

	"kvorum/config/objectstore"
	"kvorum/internal/testkit/testazure"
)

func azureConfig(endpoint string) objectstore.Azure {
	return objectstore.Azure{Container: testazure.Container, Account: testazure.Account, AccountKey: testazure.AccountKey, Endpoint: endpoint, BlockSize: 5 << 20}
}

func newAzure(t *testing.T, config objectstore.Azure, stallTimeout time.Duration) *Azure {
	store, err := openAzure(config, stallTimeout)
	check(t, err)
	t.Cleanup(func() { store.Close() })
	return store
}

func TestAzureWithAzurite(t *testing.T) {
	t.Parallel()
	config := azureConfig(testazure.Start(t))
	direct := newAzure(t, config, time.Minute)
	conformance(t, direct, func(key string) {
		if direct.Put(t.Context(), key, io.MultiReader(bytes.NewReader(make([]byte, config.BlockSize)), iotest.ErrReader(io.ErrClosedPipe)), -1) == nil {
			t.Error("the upload was not interrupted")
		}
	}, nil)

	t.Run("SAS token, small pages and lost responses", func(t *testing.T) {
		text, err := direct.client.GetSASURL(sas.ContainerPermissions{Read: true, Write: true, Delete: true, List: true}, time.Now().Add(time.Hour), nil)
		check(t, err)
		signed, err := url.Parse(text)
		check(t, err)
		proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: signed.Host, Path: "/" + testazure.Account})
		var requests atomic.Int32
		endpoint := serve(t, func(w http.ResponseWriter, r *http.Request, _ <-chan struct{}) {
			if r.Method == http.MethodPut && r.URL.Query().Get("comp") != "blocklist" && r.Header.Get("Content-MD5") == "" {
				t.Error("an upload has no Content-MD5")
			}
			r.URL.RawQuery = strings.Replace(r.URL.RawQuery, fmt.Sprint("maxresults=", pageSize), "maxresults=1", 1)
			if requests.Add(1)%2 == 1 {
				defer w.WriteHeader(http.StatusServiceUnavailable)
				w = httptest.NewRecorder()
			}
			proxy.ServeHTTP(w, r)
		})
		config := objectstore.Azure{Container: config.Container, Endpoint: endpoint, SASToken: "?" + signed.RawQuery, BlockSize: minBlockSize}
		store := newAzure(t, config, time.Minute)
		put(t, store, "sas/a", content(minBlockSize+1))
		put(t, store, "sas/b", content(1))
		wantContent(t, store, "sas/a", content(minBlockSize+1))
		wantKeys(t, store, "sas/", "sas/a", "sas/b")
		check(t, store.Delete(t.Context(), "sas/a"))
		wantKeys(t, direct, "sas/", "sas/b")
	})
	key, token, absent := config, config, config
	key.AccountKey, token.AccountKey, token.SASToken, absent.Container = "d3Jvbmc=", "", "sig=sas-secret", "absent"
	for config, want := range map[objectstore.Azure]error{key: ErrDenied, token: ErrDenied, absent: ErrNoBucket} {
		wantFailures(t, newAzure(t, config, time.Minute), want)
	}
}

func TestAzureCredentialSources(t *testing.T) {
	identity := testazure.Isolate(t)
	var request atomic.Value
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		request.Store(r.Header.Get("Authorization") + r.URL.RawQuery)
		w.Header().Set("X-Ms-Request-Id", "1")
		w.WriteHeader(http.StatusAccepted)
	}))
	t.Cleanup(server.Close)
	open := func() *Azure {
		store := newAzure(t, objectstore.Azure{Container: testazure.Container, Account: testazure.Account, Endpoint: server.URL}, time.Minute)
		store.transport.TLSClientConfig.RootCAs = server.Client().Transport.(*http.Transport).TLSClientConfig.RootCAs
		return store
	}
	wantRequest := func(store *Azure, want string) {
		t.Helper()
		if check(t, store.Delete(t.Context(), "a")); !strings.HasPrefix(request.Load().(string), want) {
			t.Errorf("got %s, want %s", request.Load(), want)
		}
	}
	store := open()
	identity.Denied.Store(true)
	wantFailures(t, store, ErrDenied)
	for _, denied := range []bool{false, true} {
		identity.Denied.Store(denied)
		wantRequest(store, "Bearer "+testazure.Token)
	}
	if _, err := openAzure(objectstore.Azure{Container: testazure.Container, Endpoint: "http://127.0.0.1"}, time.Minute); err == nil {
		t.Error("a token would be sent without TLS")
	}
	t.Setenv("AZURE_STORAGE_SAS_TOKEN", "sig=a+b\n")
	wantRequest(open(), "sig=a%2Bb")
	t.Setenv("AZURE_STORAGE_KEY", testazure.AccountKey)
	wantRequest(open(), "SharedKey "+testazure.Account)
	t.Setenv("AZURE_STORAGE_ACCOUNT", "other")
	identity.Denied.Store(false)
	wantRequest(open(), "Bearer ")
}

func TestAzureListingOmitsDirectories(t *testing.T) {
	t.Parallel()
	endpoint := serve(t, func(w http.ResponseWriter, _ *http.Request, _ <-chan struct{}) {
		w.Header().Set("X-Ms-Request-Id", "1")
		fmt.Fprint(w, "\ufeff"+`<?xml version="1.0" encoding="utf-8"?><EnumerationResults><Blobs>`+
			"<Blob><Name>a</Name><Metadata><hdi_isfolder>true</hdi_isfolder></Metadata></Blob><Blob><Name>a/b</Name><Metadata/></Blob>"+
			"</Blobs><NextMarker/></EnumerationResults>")
	})
	wantKeys(t, newAzure(t, azureConfig(endpoint), time.Minute), "", "a/b")
}
