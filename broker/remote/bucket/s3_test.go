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

	"github.com/aws/aws-sdk-go-v2/service/s3"

	"kvorum/config/objectstore"
	"kvorum/internal/testkit/testminio"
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
		page, err := direct.client.ListMultipartUploads(t.Context(), &s3.ListMultipartUploadsInput{Bucket: &config.Bucket, Prefix: &key})
		if err != nil {
			t.Error(err)
		}
		return len(valueOf(page).Uploads)
	}
	conformance(t, direct, func(key string) {
		if _, err := direct.client.CreateMultipartUpload(t.Context(), &s3.CreateMultipartUploadInput{Bucket: &config.Bucket, Key: &key}); err != nil {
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
			wantFailures(t, newS3(t, config), ErrDenied)
		}
	})
	t.Run("no region", func(t *testing.T) {
		config := config
		config.Region, config.PathStyle = "", false
		put(t, newS3(t, config), "no-region", nil)
	})
	t.Run("missing bucket", func(t *testing.T) {
		config := config
		config.Bucket = "absent"
		for _, config.Region = range []string{"", testminio.Region} {
			wantFailures(t, newS3(t, config), ErrNoBucket)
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

// The server behaves like Google's XML API, which labels XML as HTML and supports none of the SDK's additions.
func TestRequestsSuitCompatibleServices(t *testing.T) {
	t.Parallel()
	config := testConfig(serve(t, func(w http.ResponseWriter, r *http.Request, _ <-chan struct{}) {
		request := strings.ToLower(fmt.Sprint(r.URL, r.Header, r.TransferEncoding))
		for _, word := range []string{"x-id", "accept-encoding", "amz-sdk-", "checksum", "trailer", "chunked", "expect"} {
			if strings.Contains(request, word) || !strings.Contains(request, "/zone_1/s3/") || r.URL.Path != "/tiered//a" && r.URL.Path != "/tiered/" {
				t.Errorf("unsupported request %s", request)
			}
		}
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("Content-Type", "text/html; charset=UTF-8")
		w.Header().Set("ETag", `"e"`)
		switch query := r.URL.Query(); {
		case query.Has("uploads"):
			fmt.Fprint(w, "<InitiateMultipartUploadResult><UploadId>u</UploadId></InitiateMultipartUploadResult>")
		case r.Method == http.MethodPost:
			fmt.Fprint(w, "<CompleteMultipartUploadResult><ETag>e</ETag></CompleteMultipartUploadResult>")
		case query.Has("list-type"):
			fmt.Fprint(w, lastPage)
		case r.Method == http.MethodGet:
			w.WriteHeader(http.StatusNotFound)
			fmt.Fprint(w, "<Error><Code>NoSuchKey</Code></Error>")
		}
	}))
	config.Region = "zone_1"
	store := newS3(t, config)
	put(t, store, "/a", nil)
	put(t, store, "/a", content(minPartSize+1))
	wantKeys(t, store, "", "b")
	if _, err := get(t.Context(), store, "/a", 0, 1); !errors.Is(err, ErrNotFound) {
		t.Errorf("got %v", err)
	}
}

// Presigning reveals the URL of a request without sending it.
func TestS3Endpoints(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ endpoint, region, want string }{
		{"", "ap-southeast-9", "https://tiered.s3.ap-southeast-9.amazonaws.com/a"},
		{"", "cn-north-1", "https://tiered.s3.cn-north-1.amazonaws.com.cn/a"},
		{"https://s3.amazonaws.com/", "eu-west-1", "https://tiered.s3.eu-west-1.amazonaws.com/a"},
		{"https://s3.dualstack.eu-west-1.amazonaws.com", "", "https://tiered.s3.dualstack.eu-west-1.amazonaws.com/a"},
		{"https://bucket.vpce-1.s3.eu-west-1.vpce.amazonaws.com", "", "https://tiered.bucket.vpce-1.s3.eu-west-1.vpce.amazonaws.com/a"},
		{"https://s3-lb.eu-west-1.elb.amazonaws.com", "r", "https://s3-lb.eu-west-1.elb.amazonaws.com/tiered/a"},
		{"https://s3-accelerate.amazonaws.com", "eu-west-1", "https://tiered.s3-accelerate.amazonaws.com/a"},
		{"https://storage.googleapis.com", "auto", "https://tiered.storage.googleapis.com/a"},
		{"http://minio.example:9000", "r", "http://minio.example:9000/tiered/a"},
	} {
		config := testConfig(c.endpoint)
		config.Region, config.PathStyle = c.region, false
		store := newS3(t, config)
		offline := s3.WithPresignClientFromClientOptions(store.inRegion(valueOf(store.region.Load())), func(o *s3.Options) { o.APIOptions = nil })
		signed, err := s3.NewPresignClient(store.client, offline).PresignGetObject(t.Context(), &s3.GetObjectInput{Bucket: &config.Bucket, Key: new("a")})
		if got := valueOf(signed).URL; !strings.HasPrefix(got, c.want+"?") {
			t.Errorf("%+v: got %s, %v", c, got, err)
		}
	}
}

func TestOutpostsRequestsAreSignedForTheirService(t *testing.T) {
	t.Parallel()
	config := testConfig("https://a.op-1.s3-outposts.eu-west-1.amazonaws.com")
	config.Region = ""
	store := newS3(t, config)
	offline := s3.WithPresignClientFromClientOptions(func(o *s3.Options) { o.APIOptions = nil }, store.inRegion(valueOf(store.region.Load())))
	signed, err := s3.NewPresignClient(store.client, offline).PresignGetObject(t.Context(), &s3.GetObjectInput{Bucket: &config.Bucket, Key: new("a")})
	if got := valueOf(signed).URL; !strings.Contains(got, "%2Feu-west-1%2Fs3-outposts%2F") {
		t.Errorf("got %s, %v", got, err)
	}
}

func TestRegionIsDiscovered(t *testing.T) {
	t.Parallel()
	for document, status := range map[string]int{
		"<LocationConstraint>eu-west-1</LocationConstraint>":                                 http.StatusOK,
		"<CreateBucketConfiguration><LocationConstraint/></CreateBucketConfiguration>":       http.StatusOK,
		"<LocationConstraint>EU</LocationConstraint>":                                        http.StatusOK,
		"<Error><Code>AccessDenied</Code></Error>":                                           http.StatusForbidden,
		"<Error><Code>AuthorizationHeaderMalformed</Code><Region>eu-west-1</Region></Error>": http.StatusBadRequest,
	} {
		config := testConfig(serve(t, func(w http.ResponseWriter, r *http.Request, _ <-chan struct{}) {
			if r.URL.Query().Has("location") {
				w.WriteHeader(status)
				fmt.Fprint(w, document)
			} else if !strings.Contains(r.Header.Get("Authorization"), "/eu-west-1/") {
				w.Header().Set(regionHeader, "eu-west-1")
				w.WriteHeader(http.StatusMovedPermanently)
			} else if r.ContentLength == 1 {
				w.Header().Set("ETag", `"e"`)
			}
		}))
		if err := newS3(t, config).Delete(t.Context(), "a"); err == nil || !strings.Contains(err.Error(), "region eu-west-1") {
			t.Errorf("a wrong region gives %v", err)
		}
		config.Region = ""
		if err := newS3(t, config).Put(t.Context(), "a", strings.NewReader("x"), 1); err != nil {
			t.Errorf("%s: %v", document, err)
		}
	}
}
