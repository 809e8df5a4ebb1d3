package otlp

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	collectorpb "go.opentelemetry.io/proto/slim/otlp/collector/metrics/v1"
	"google.golang.org/protobuf/proto"

	"kvorum/broker/telemetry/payload"
	"kvorum/internal/bounded/readall"
	"kvorum/internal/printable"
	"kvorum/protocol/batch"
	"kvorum/security/stores"
)

const (
	// requestTimeout is the default timeout of OpenTelemetry's exporters.
	requestTimeout = 10 * time.Second
	// maxResponseBytes limits how much of a response is read.
	maxResponseBytes = 64 << 10
	// minSecretBytes keeps a header value such as the tenant ID 1 from being removed from every message.
	minSecretBytes = 4
)

func newClient(caFile string) (*http.Client, error) {
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, ForceAttemptHTTP2: true, IdleConnTimeout: 90 * time.Second}
	if caFile != "" {
		content, err := readall.File(caFile)
		if err != nil {
			return nil, fmt.Errorf("kvorum.telemetry.otlp.ca.file: %w", err)
		}
		roots, err := new(stores.Parser).Pool(content, "")
		if err != nil {
			return nil, fmt.Errorf("kvorum.telemetry.otlp.ca.file: %s: %w", caFile, err)
		}
		transport.TLSClientConfig = &tls.Config{RootCAs: roots}
	}
	// Following a redirect would send the configured headers to another server.
	noRedirects := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &http.Client{Transport: transport, Timeout: requestTimeout, CheckRedirect: noRedirects}, nil
}

// compress uses gzip, which every OTLP receiver must support.
func compress(body []byte) []byte {
	return batch.Compression{Codec: batch.Gzip, Level: 1}.AppendCompressed(nil, body)
}

// result is the outcome of one request.
type result struct {
	err error
	// retriable reports whether the failure is temporary. retryAfter is the delay that the receiver requested, or 0.
	retriable  bool
	retryAfter time.Duration
	// rejectedPoints and rejection describe a partial success.
	rejectedPoints int64
	rejection      string
}

// post sends one compressed request.
func (f *Forwarder) post(ctx context.Context, body []byte) result {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, f.cfg.URL, bytes.NewReader(body))
	if err != nil {
		return result{err: err}
	}
	req.Header.Set("User-Agent", "kvorum")
	for name, value := range f.cfg.Headers {
		req.Header.Set(name, value)
	}
	req.Header.Set("Content-Type", "application/x-protobuf")
	req.Header.Set("Content-Encoding", "gzip")
	resp, err := f.client.Do(req)
	if err != nil {
		if wrapped, ok := errors.AsType[*url.Error](err); ok {
			err = wrapped.Err // The callers add the URL.
		}
		return result{err: err, retriable: true}
	}
	defer resp.Body.Close()
	content, _ := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes)) // The status decides the outcome, and the body only adds detail.
	return f.interpret(resp, content)
}

// interpret applies the OTLP specification's rules for responses.
func (f *Forwarder) interpret(resp *http.Response, content []byte) result {
	if resp.StatusCode/100 == 2 {
		var decoded collectorpb.ExportMetricsServiceResponse
		if proto.Unmarshal(content, &decoded) != nil {
			return result{}
		}
		partial := decoded.GetPartialSuccess()
		return result{rejectedPoints: max(0, partial.GetRejectedDataPoints()), rejection: f.excerpt(partial.GetErrorMessage())}
	}
	r := result{err: fmt.Errorf("HTTP status %d", resp.StatusCode)}
	// The body is plain text or a protobuf Status, whose message is readable without decoding.
	if text := f.excerpt(string(content)); text != "" {
		r.err = fmt.Errorf("%w: %s", r.err, text)
	}
	switch resp.StatusCode {
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		seconds, _ := strconv.ParseUint(resp.Header.Get("Retry-After"), 10, 16) // The normal backoff applies if there is no number.
		r.retriable, r.retryAfter = true, time.Duration(seconds)*time.Second
	}
	return r
}

// excerpt prepares a message from the receiver for the log and for health reports. It removes the credentials of the configured headers, because a
// receiver may quote the token that it rejects. The credential is the last word of a value, after a scheme such as Bearer.
func (f *Forwarder) excerpt(text string) string {
	var secrets []string
	for _, value := range f.cfg.Headers {
		if secret := value[strings.LastIndexByte(value, ' ')+1:]; len(secret) >= minSecretBytes {
			secrets = append(secrets, secret)
		}
	}
	slices.SortFunc(secrets, func(a, b string) int { return len(b) - len(a) }) // One value can be a part of another.
	for _, secret := range secrets {
		text = strings.ReplaceAll(text, secret, "[hidden]")
	}
	return printable.Escape(payload.Truncate(strings.TrimSpace(text)))
}
