package schemas

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/sr"

	"kvorum/internal/bounded/jsondoc"
	"kvorum/internal/bounded/readall"
)

const (
	// maxOperationBytes limits all responses of one operation. The registry determines their number, by the references and the subjects of a schema.
	maxOperationBytes = 64 << 20
	// maxErrorBytes limits an error response, which is cached and can be printed for every record. It is enough for a list of incompatible changes.
	maxErrorBytes = 16 << 10
)

type receivedKey struct{}

// operation returns the context for one lookup or registration, which limits its duration and counts the bytes of its responses.
func (r *Registry) operation(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithValue(ctx, receivedKey{}, new(atomic.Int64)), r.timeout)
}

// received returns the counter of an operation. A request outside an operation counts by itself.
func received(ctx context.Context) *atomic.Int64 {
	if total, ok := ctx.Value(receivedKey{}).(*atomic.Int64); ok {
		return total
	}
	return new(atomic.Int64)
}

// transport holds one HTTP transport per host and port, and limits the size of responses.
type transport map[string]*http.Transport

// RoundTrip implements http.RoundTripper.
func (t transport) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := t[req.URL.Host].RoundTrip(req)
	if err != nil {
		return nil, err
	}
	resp.Body = &limitedBody{resp.Body, maxResponseBytes, received(req.Context())}
	if resp.StatusCode < http.StatusMultipleChoices {
		return resp, nil
	}
	defer resp.Body.Close()
	body, err := readall.From(resp.Body, maxResponseBytes)
	if err != nil {
		return nil, err
	}
	resp.Body = io.NopCloser(bytes.NewReader(shortenError(body)))
	return resp, nil
}

// shortenError truncates the message of an error response, or the whole response if it has no message.
func shortenError(body []byte) []byte {
	if len(body) <= maxErrorBytes {
		return body
	}
	var e sr.ResponseError
	if jsondoc.Request(maxResponseBytes).Decode(body, &e) != nil || e.Message == "" {
		return body[:maxErrorBytes]
	}
	e.Message = e.Message[:min(len(e.Message), maxErrorBytes)] + "..."
	body, _ = json.Marshal(e) // A number and a string can always be encoded.
	return body
}

// limitedBody is a response body that fails after a limited number of bytes, or if the responses of its operation are too large.
type limitedBody struct {
	io.ReadCloser
	left  int
	total *atomic.Int64
}

// Read implements io.Reader.
func (b *limitedBody) Read(to []byte) (int, error) {
	if b.left <= 0 {
		return 0, fmt.Errorf("the schema registry response exceeds the limit of %d MiB", maxResponseBytes>>20)
	}
	n, err := b.ReadCloser.Read(to[:min(len(to), b.left)])
	if b.left -= n; b.total.Add(int64(n)) > maxOperationBytes {
		return 0, fmt.Errorf("the schema registry's responses for one schema exceed the limit of %d MiB", maxOperationBytes>>20)
	}
	return n, err
}
