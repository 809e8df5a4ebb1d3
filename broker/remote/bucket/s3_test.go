package bucket

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"kvorum/config/objectstore"
	"kvorum/internal/testminio"
)

func testConfig(endpoint string) S3Config {
	return S3Config{S3Store: objectstore.S3{
		Bucket: testminio.Bucket, Region: testminio.Region, Endpoint: endpoint, PathStyle: true, PartSize: minPartSize,
		AccessKeyID: testminio.AccessKeyID, SecretAccessKey: testminio.SecretAccessKey,
	}}
}

func newS3(t *testing.T, config S3Config) *S3 {
	store, err := OpenS3(config)
	check(t, err)
	t.Cleanup(func() { store.Close() })
	return store
}

// serve starts a server whose handler can hang by receiving from released.
func serve(t *testing.T, handle func(w http.ResponseWriter, r *http.Request, released <-chan struct{})) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { handle(w, r, t.Context().Done()) }))
	t.Cleanup(server.Close)
	return server.URL
}

// healthyResponseTime is a stall timeout that MinIO meets on a loaded machine.
const healthyResponseTime = 10 * time.Second

func TestS3WithMinIO(t *testing.T) {
	t.Parallel()
	config := testConfig(testminio.Start(t))
	direct := newS3(t, config)
	uploads := func(key string) int {
		page, err := direct.core.ListMultipartUploads(t.Context(), config.Bucket, key, "", "", "", 1000)
		if err != nil {
			t.Error(err)
		}
		return len(page.Uploads)
	}
	conformance(t, direct, func(key string) {
		if _, err := direct.core.NewMultipartUpload(t.Context(), config.Bucket, key, minio.PutObjectOptions{}); err != nil {
			t.Error(err)
		}
	}, uploads)

	target, err := url.Parse(config.Endpoint)
	check(t, err)
	proxy := httputil.NewSingleHostReverseProxy(target)
	data := content(6 << 20)
	t.Run("503 is retried", func(t *testing.T) {
		var requests atomic.Int32
		config := testConfig(serve(t, func(w http.ResponseWriter, r *http.Request, _ <-chan struct{}) {
			if r.Method == http.MethodPut && r.Header.Get("Content-MD5") == "" {
				t.Error("an upload has no Content-MD5")
			}
			if r.Method == http.MethodPost && r.URL.Query().Has("uploads") && r.Header.Get("X-Amz-Storage-Class") != "REDUCED_REDUNDANCY" {
				t.Error("an upload has no storage class")
			}
			if requests.Add(1)%2 == 1 {
				io.Copy(io.Discard, r.Body)
				w.WriteHeader(http.StatusServiceUnavailable)
				return
			}
			proxy.ServeHTTP(w, r)
		}))
		config.StorageClass = "REDUCED_REDUNDANCY"
		store := newS3(t, config)
		for _, data := range [][]byte{data, data[:10]} {
			put(t, store, "retried", data)
			wantContent(t, store, "retried", data)
		}
	})
	t.Run("lost response leaves no upload", func(t *testing.T) {
		var lost atomic.Bool
		store := newS3(t, testConfig(serve(t, func(w http.ResponseWriter, r *http.Request, _ <-chan struct{}) {
			if r.Method == http.MethodPost && !lost.Swap(true) {
				proxy.ServeHTTP(httptest.NewRecorder(), r)
				panic(http.ErrAbortHandler)
			}
			proxy.ServeHTTP(w, r)
		})))
		put(t, store, "lost", data)
		wantContent(t, direct, "lost", data)
		if n := uploads("lost"); n > 0 {
			t.Errorf("%d incomplete uploads remain", n)
		}
	})
	t.Run("stalled upload is aborted", func(t *testing.T) {
		t.Parallel()
		var aborted atomic.Bool
		config := testConfig(serve(t, func(w http.ResponseWriter, r *http.Request, released <-chan struct{}) {
			if r.URL.Query().Get("partNumber") == "1" {
				io.CopyN(io.Discard, r.Body, 1000)
				<-released
				return
			}
			aborted.Store(r.Method == http.MethodDelete)
			proxy.ServeHTTP(w, r)
		}))
		config.StallTimeout = healthyResponseTime
		if err := newS3(t, config).Put(t.Context(), "stalled", bytes.NewReader(data), -1); !errors.Is(err, errStalled) || !aborted.Load() {
			t.Errorf("got %v, aborted: %v", err, aborted.Load())
		}
		wantKeys(t, direct, "stalled")
	})
	t.Run("stalled download fails", func(t *testing.T) {
		t.Parallel()
		put(t, direct, "download", data)
		config := testConfig(serve(t, func(w http.ResponseWriter, r *http.Request, released <-chan struct{}) {
			proxy.ServeHTTP(truncatingWriter{w, released}, r)
		}))
		config.StallTimeout = healthyResponseTime
		if got, err := get(t.Context(), newS3(t, config), "download", 0, -1); !errors.Is(err, errStalled) || len(got) == 0 {
			t.Errorf("got %d bytes, %v", len(got), err)
		}
	})
	t.Run("wrong credentials", func(t *testing.T) {
		user, secret, token := config, config, config
		user.AccessKeyID, secret.SecretAccessKey, token.SessionToken = "unknown", "wrong-secret", "token-secret"
		for _, config := range []S3Config{user, secret, token} {
			for operation, err := range everyOperation(t.Context(), newS3(t, config), "a") {
				if !errors.Is(err, ErrDenied) || strings.Contains(err.Error(), "-secret") {
					t.Errorf("%s: got %v", operation, err)
				}
			}
		}
	})
	t.Run("missing bucket", func(t *testing.T) {
		config := config
		config.Bucket = "absent"
		for operation, err := range everyOperation(t.Context(), newS3(t, config), "a") {
			if !errors.Is(err, ErrNoBucket) || errors.Is(err, ErrNotFound) {
				t.Errorf("%s: got %v", operation, err)
			}
		}
	})
}

// truncatingWriter hangs after the first write of a response.
type truncatingWriter struct {
	http.ResponseWriter
	released <-chan struct{}
}

func (w truncatingWriter) Write(p []byte) (int, error) {
	w.ResponseWriter.Write(p)
	http.NewResponseController(w.ResponseWriter).Flush()
	<-w.released
	return 0, io.ErrClosedPipe
}

func TestEveryS3OperationDetectsStall(t *testing.T) {
	t.Parallel()
	config := testConfig(serve(t, func(_ http.ResponseWriter, _ *http.Request, released <-chan struct{}) { <-released }))
	config.StallTimeout = 20 * time.Millisecond
	for operation, err := range everyOperation(t.Context(), newS3(t, config), "a") {
		if !errors.Is(err, errStalled) {
			t.Errorf("%s: got %v", operation, err)
		}
	}
}

func TestCallTimeoutSpansAttempts(t *testing.T) {
	config := testConfig(serve(t, func(_ http.ResponseWriter, _ *http.Request, released <-chan struct{}) { <-released }))
	config.AttemptTimeout, config.CallTimeout = 20*time.Millisecond, 50*time.Millisecond
	for operation, err := range everyOperation(t.Context(), newS3(t, config), "a") {
		if !errors.Is(err, errTimeout) || !strings.Contains(err.Error(), "s3.api.call.timeout") {
			t.Errorf("%s: got %v", operation, err)
		}
	}
}

func TestAttemptTimeoutRetriesTheRequest(t *testing.T) {
	var hung atomic.Bool
	config := testConfig(serve(t, func(w http.ResponseWriter, _ *http.Request, released <-chan struct{}) {
		if !hung.Swap(true) {
			<-released
		}
		w.WriteHeader(http.StatusNoContent)
	}))
	config.AttemptTimeout = 500 * time.Millisecond
	check(t, newS3(t, config).Delete(t.Context(), "a"))
}

func TestProxyPageIsNeitherSuccessNorMissingObject(t *testing.T) {
	t.Parallel()
	for _, status := range []int{http.StatusOK, http.StatusNotFound} {
		t.Run(http.StatusText(status), func(t *testing.T) {
			t.Parallel()
			config := testConfig(serve(t, func(w http.ResponseWriter, _ *http.Request, _ <-chan struct{}) {
				w.WriteHeader(status)
				io.WriteString(w, "<html><body>Maintenance</body></html>")
			}))
			for operation, err := range everyOperation(t.Context(), newS3(t, config), "a") {
				if err == nil || !strings.Contains(err.Error(), "not from an S3 service") {
					t.Errorf("%s: got %v", operation, err)
				}
			}
		})
	}
}

func TestExpiredTokenIsDeniedAndHidden(t *testing.T) {
	t.Parallel()
	config := testConfig(serve(t, func(w http.ResponseWriter, r *http.Request, _ <-chan struct{}) {
		w.WriteHeader(http.StatusBadRequest)
		fmt.Fprintf(w, "<Error><Code>ExpiredToken</Code><Message>%s expired</Message></Error>", r.Header.Get("X-Amz-Security-Token"))
	}))
	config.SessionToken = "token-secret"
	if err := newS3(t, config).Delete(t.Context(), "a"); !errors.Is(err, ErrDenied) || !strings.Contains(err.Error(), "[hidden] expired") {
		t.Errorf("got %v", err)
	}
}

func TestInvalidS3ConfigIsRejected(t *testing.T) {
	t.Parallel()
	for i, change := range []func(*S3Config){
		func(c *S3Config) { c.Bucket = "" },
		func(c *S3Config) { c.Endpoint = "127.0.0.1:9000" },
		func(c *S3Config) { c.Endpoint = "http://user:url-secret@127.0.0.1" },
		func(c *S3Config) { c.PartSize = 1 },
		func(c *S3Config) { c.StallTimeout = -1 },
		func(c *S3Config) { c.SecretAccessKey = "" },
	} {
		config := testConfig("http://127.0.0.1")
		change(&config)
		if _, err := OpenS3(config); err == nil || strings.Contains(err.Error(), "-secret") {
			t.Errorf("case %d: got %v", i, err)
		}
	}
}
