package bucket

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"iter"
	"math"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"kvorum/internal/bounded/readall"
)

const (
	defaultPartSize     = 25 << 20
	maxPartSize         = math.MaxInt32
	defaultStallTimeout = time.Minute
	// requestAttempts limits how often a request is sent after temporary errors, such as status 503. The delay between the attempts doubles.
	requestAttempts                = 5
	firstRetryDelay, maxRetryDelay = 200 * time.Millisecond, time.Second
	// pageSize is the number of entries that a listing requests at a time.
	pageSize = 1000
	// maxMessageLength limits the text of a service that an error quotes.
	maxMessageLength = 1000
)

// errPastEnd means that a range starts at or after the end of an object.
var errPastEnd = errors.New("the range starts after the end of the object")

var errRepeatedPage = errors.New("the service returned the same page twice")

// service is the part of a cloud store that depends on the vendor's SDK. The SDK retries each request.
type service interface {
	put(ctx context.Context, key string, data []byte) error
	// putParts stores a large object. A part is valid only until the next iteration.
	putParts(ctx context.Context, key string, parts iter.Seq2[[]byte, error]) error
	// get reads count bytes, or up to the end of the object if count is 0.
	get(ctx context.Context, key string, position, count int64) (body io.ReadCloser, contentRange string, err error)
	// list returns one page. The token is empty before the first page and after the last one.
	list(ctx context.Context, prefix, token string) (objects []Object, next string, err error)
	delete(ctx context.Context, key string) error
	// classify converts an error response to the errors of this package. It returns any other error unchanged.
	classify(err error) error
}

// cloud implements the methods of Store that are the same for every service.
type cloud struct {
	service   service
	name      string
	partSize  int64
	transport *http.Transport
}

func newTransport() *http.Transport {
	t := &http.Transport{
		Proxy: http.ProxyFromEnvironment, DialContext: (&net.Dialer{Timeout: 30 * time.Second}).DialContext, DisableCompression: true,
		MaxIdleConnsPerHost: 16, IdleConnTimeout: time.Minute, MaxResponseHeaderBytes: maxDocumentBytes,
		TLSHandshakeTimeout: 10 * time.Second, TLSClientConfig: &tls.Config{MinVersion: tls.VersionTLS12},
	}
	// Go ignores this variable on macOS.
	if certificates, err := readall.File(os.Getenv("SSL_CERT_FILE")); err == nil {
		if roots, err := x509.SystemCertPool(); err == nil && roots.AppendCertsFromPEM(certificates) {
			t.TLSClientConfig.RootCAs = roots
		}
	}
	return t
}

// newClient returns a client that follows no redirect, which could take credentials to another host or end at a login page.
func newClient(transport http.RoundTripper) *http.Client {
	return &http.Client{Transport: transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
}

// Close implements Store.
func (c *cloud) Close() error {
	c.transport.CloseIdleConnections()
	return nil
}

// describe classifies an error, and adds the operation and the key. It returns nil if err is nil.
func (c *cloud) describe(ctx context.Context, operation, key string, err error) error {
	if err == nil {
		return nil
	}
	if cause := context.Cause(ctx); errors.Is(cause, errStalled) || errors.Is(cause, errTimeout) {
		err = cause
	} else if missing, ok := errors.AsType[credentialsError](err); ok {
		err = fmt.Errorf("%w: %w", ErrNoCredentials, missing)
	} else if failed, ok := errors.AsType[*url.Error](err); ok {
		err = failed // The SDK's wrappers add only empty fields.
	} else {
		err = c.service.classify(err)
	}
	return fmt.Errorf("%s %q in %s: %w", operation, key, c.name, err)
}

// credentialsError explains why there are no credentials. It does not wrap the cause, so that a credential source's response is not mistaken for the
// bucket's.
type credentialsError string

func (e credentialsError) Error() string { return string(e) }

// noCredentials converts the error of a credential source, which may be nil.
func noCredentials(ctx context.Context, err error) error {
	if err == nil || ctx.Err() != nil {
		return ctx.Err()
	}
	return credentialsError(sanitize(err.Error()))
}

// sanitize turns a service's text into one short line. A service may quote the credentials that it rejects.
func sanitize(text string, secrets ...string) string {
	for _, secret := range secrets {
		if secret != "" {
			text = strings.NewReplacer(secret, "[hidden]", url.QueryEscape(secret), "[hidden]").Replace(text)
		}
	}
	return strings.Join(strings.Fields(fmt.Sprintf("%.*s", maxMessageLength, text)), " ")
}

// Put implements Store. It buffers one part at a time. Time spent reading body does not count as a stall.
func (c *cloud) Put(ctx context.Context, key string, body io.Reader, sizeHint int64) error {
	ctx, done := stallable(ctx)
	defer done()
	return c.describe(ctx, "put", key, c.upload(ctx, key, contextReader{ctx, body}, sizeHint))
}

// upload does not use the SDKs' uploaders, because they cannot send Content-MD5 with each part, which is the only checksum that all services verify.
func (c *cloud) upload(ctx context.Context, key string, body io.Reader, sizeHint int64) error {
	// The extra byte detects the end of the body without growing the buffer.
	part, err := c.readPart(body, make([]byte, 0, min(max(sizeHint, 0), c.partSize-1)+1))
	if err != nil {
		return err
	}
	if int64(len(part)) < c.partSize {
		return c.service.put(ctx, key, part)
	}
	return c.service.putParts(ctx, key, func(yield func([]byte, error) bool) {
		for len(part) > 0 && yield(part, nil) && int64(len(part)) == c.partSize {
			if part, err = c.readPart(body, part[:0]); err != nil {
				yield(nil, err)
				return
			}
		}
	})
}

// readPart fills part up to the part size or the end of the body. Unlike io.ReadFull, it distinguishes the end of the body from a body that fails with
// io.ErrUnexpectedEOF.
func (c *cloud) readPart(body io.Reader, part []byte) ([]byte, error) {
	for int64(len(part)) < c.partSize {
		if len(part) == cap(part) {
			part = append(make([]byte, 0, c.partSize), part...)
		}
		n, err := body.Read(part[len(part):cap(part)])
		part = part[:len(part)+n]
		if err == io.EOF {
			break
		} else if err != nil {
			return nil, err
		}
	}
	return part, nil
}

// Get implements Store.
func (c *cloud) Get(ctx context.Context, key string, position, length int64) (io.ReadCloser, error) {
	if position < 0 {
		return nil, c.describe(ctx, "get", key, fmt.Errorf("invalid position %d", position))
	}
	count := max(length, 1) // HTTP has no empty range, so an empty read requests one byte to find out whether the object exists.
	if length < 0 || length >= math.MaxInt64-position {
		count, length = 0, math.MaxInt64
	}
	ctx, done := stallable(ctx)
	body, contentRange, err := c.service.get(ctx, key, position, count)
	if err == nil && position > 0 && !strings.HasPrefix(contentRange, fmt.Sprintf("bytes %d-", position)) {
		body.Close()
		err = errors.New("the service ignored the requested range")
	}
	if err = c.describe(ctx, "get", key, err); err != nil {
		if done(); errors.Is(err, errPastEnd) {
			return http.NoBody, nil
		}
		return nil, err
	}
	return &download{io.LimitReader(body, length), body, done, func(err error) error { return c.describe(ctx, "get", key, err) }}, nil
}

// download is the body of an object.
type download struct {
	reader   io.Reader
	body     io.Closer
	done     func()
	describe func(error) error
}

func (d *download) Read(p []byte) (int, error) {
	n, err := d.reader.Read(p)
	if err != io.EOF { //nolint:errorlint // A wrapped EOF is a broken connection, not the end of the object.
		err = d.describe(err)
	}
	return n, err
}

func (d *download) Close() error {
	defer d.done()
	return d.body.Close()
}

// List implements Store.
func (c *cloud) List(ctx context.Context, prefix string) iter.Seq2[Object, error] {
	return func(yield func(Object, error) bool) {
		ctx, done := stallable(ctx)
		defer done()
		seen := map[[sha256.Size]byte]bool{}
		for token := ""; ; {
			seen[sha256.Sum256([]byte(token))] = true
			objects, next, err := c.service.list(ctx, prefix, token)
			if next != "" && seen[sha256.Sum256([]byte(next))] {
				err = errRepeatedPage
			}
			if err != nil {
				yield(Object{}, c.describe(ctx, "list", prefix, err))
				return
			}
			for _, object := range objects {
				if !yield(object, nil) {
					return
				}
			}
			if token = next; token == "" {
				return
			}
		}
	}
}

// Delete implements Store.
func (c *cloud) Delete(ctx context.Context, key string) error {
	ctx, done := stallable(ctx)
	defer done()
	if err := c.describe(ctx, "delete", key, c.service.delete(ctx, key)); !errors.Is(err, ErrNotFound) {
		return err
	}
	return nil
}

// valueOf returns an optional field of a response, or the zero value.
func valueOf[T any](field *T) (value T) {
	if field != nil {
		value = *field
	}
	return value
}
