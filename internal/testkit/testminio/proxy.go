package testminio

import (
	"context"
	"fmt"
	"io"
	"log"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// Fault is a failure mode of an S3 service.
type Fault string

const (
	// Healthy forwards every request.
	Healthy Fault = "healthy"
	// Down closes the connection of every request.
	Down Fault = "down"
	// Throttled responds with 503 SlowDown.
	Throttled Fault = "503"
	// Denied responds as if the credentials had expired.
	Denied Fault = "denied"
	// HungUploads forwards half of each upload and never responds. The upload hangs until its client disconnects or ResetUploads is called.
	HungUploads Fault = "hung uploads"
	// HungParts is like HungUploads, but applies only to the parts of a multipart upload after the first.
	HungParts Fault = "hung parts"
	// LostResponses forwards each request and then closes the connection, so that writes succeed without the client's knowledge.
	LostResponses Fault = "lost responses"
)

// Proxy is an S3 endpoint on the loopback interface that forwards requests to a server. It is safe for concurrent use.
type Proxy struct {
	URL string

	forward *httputil.ReverseProxy
	test    context.Context

	mu        sync.Mutex
	fault     Fault
	delay     time.Duration
	affected  int
	hanging   context.Context // ends the uploads that hang under the current settings
	reset     context.CancelFunc
	multipart map[string]bool // the keys for which a multipart upload was requested
}

// StartProxy starts a healthy proxy for the server at the given URL. It runs until the test ends.
func StartProxy(t testing.TB, server string) *Proxy {
	t.Helper()
	target, err := url.Parse(server)
	if err != nil {
		t.Fatal(err)
	}
	transport := &http.Transport{MaxIdleConnsPerHost: 64, DisableCompression: true}
	t.Cleanup(transport.CloseIdleConnections)
	p := &Proxy{forward: httputil.NewSingleHostReverseProxy(target), test: t.Context(), multipart: map[string]bool{}}
	p.Set(Healthy, 0)
	p.forward.Transport, p.forward.ErrorLog = transport, log.New(io.Discard, "", 0) // Clients that are killed would flood the log.
	listener := httptest.NewServer(http.HandlerFunc(p.serve))
	t.Cleanup(listener.Close)
	p.URL = listener.URL
	return p
}

// Serve accepts requests from an additional listener until the test ends.
func (p *Proxy) Serve(t testing.TB, listener net.Listener) {
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.HandlerFunc(p.serve)}}
	server.Start()
	t.Cleanup(server.Close)
}

// Set applies a fault and a delay to all later requests.
func (p *Proxy) Set(fault Fault, delay time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.fault, p.delay, p.affected = fault, delay, 0
	p.hanging, p.reset = context.WithCancel(p.test)
}

// ResetUploads closes the connections of the uploads that have hung since the last call to Set.
func (p *Proxy) ResetUploads() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.reset()
}

// Affected returns the number of requests to which the settings of the last call to Set have applied.
func (p *Proxy) Affected() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.affected
}

// MultipartKeys returns the keys in Bucket for which a client has requested a multipart upload.
func (p *Proxy) MultipartKeys() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Sorted(maps.Keys(p.multipart))
}

func (p *Proxy) admit(r *http.Request) (fault Fault, delay time.Duration, reset <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	query := r.URL.Query()
	if r.Method == http.MethodPost && query.Has("uploads") {
		p.multipart[strings.TrimPrefix(r.URL.Path, "/"+Bucket+"/")] = true
	}
	laterPart := query.Has("partNumber") && query.Get("partNumber") != "1"
	if p.fault == HungUploads && r.Method != http.MethodPut || p.fault == HungParts && !laterPart {
		return Healthy, p.delay, nil
	}
	p.affected++
	return p.fault, p.delay, p.hanging.Done()
}

func (p *Proxy) serve(w http.ResponseWriter, r *http.Request) {
	fault, delay, reset := p.admit(r)
	time.Sleep(delay)
	switch fault {
	case Healthy:
		p.forward.ServeHTTP(w, r)
	case Throttled:
		reject(w, r, http.StatusServiceUnavailable, "SlowDown", "Please reduce your request rate.")
	case Denied:
		reject(w, r, http.StatusBadRequest, "ExpiredToken", "The provided token has expired.")
	case HungUploads, HungParts:
		r.Body = io.NopCloser(io.MultiReader(io.LimitReader(r.Body, r.ContentLength/2), hungReader{r.Body, r.Context().Done(), reset}))
		fallthrough
	case LostResponses:
		p.forward.ServeHTTP(httptest.NewRecorder(), r)
		fallthrough
	case Down:
		panic(http.ErrAbortHandler)
	}
}

func reject(w http.ResponseWriter, r *http.Request, status int, code, message string) {
	_, _ = io.Copy(io.Discard, r.Body) // A client that is still sending would see a reset instead of the response.
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%s</Message></Error>", code, message)
}

// hungReader blocks until the client disconnects or the upload is reset.
type hungReader struct {
	body                io.Reader
	disconnected, reset <-chan struct{}
}

func (r hungReader) Read([]byte) (int, error) {
	_, _ = io.Copy(io.Discard, r.body) // The HTTP server notices a disconnect only after the end of the body.
	select {
	case <-r.disconnected:
	case <-r.reset:
	}
	return 0, io.ErrUnexpectedEOF
}
