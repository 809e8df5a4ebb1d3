package cluster

import (
	"context"
	"io"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/peer"
)

// Clients is a test's access to a cluster of either implementation. It creates clients with common options, and waits for conditions. Set the fields
// before the first call of a method.
type Clients struct {
	// Security is the TLS and SASL options of the admin user. It is empty for an unsecured cluster.
	Security []kgo.Opt
	// Options apply to every client.
	Options []kgo.Opt
	// Timeout limits each wait. The default is WaitTimeout.
	Timeout time.Duration
	// Report, if set, describes the state of the cluster after a wait has timed out.
	Report func() string

	t         testing.TB
	bootstrap func() []string
	adminOnce sync.Once
	admin     *kadm.Client
}

// Connect returns the clients of the cluster at the given bootstrap addresses.
func Connect(t testing.TB, bootstrap []string, options ...kgo.Opt) *Clients {
	return &Clients{Options: options, Timeout: WaitTimeout, t: t, bootstrap: func() []string { return bootstrap }}
}

// Bootstrap returns the client listeners that new clients connect to.
func (c *Clients) Bootstrap() []string { return c.bootstrap() }

// NewClient returns a client of the admin user, which is closed when the test ends. The options override the common options and the bootstrap addresses.
func (c *Clients) NewClient(options ...kgo.Opt) *kgo.Client {
	c.t.Helper()
	return NewClient(c.t, slices.Concat([]kgo.Opt{kgo.SeedBrokers(c.Bootstrap()...)}, c.Security, c.Options, options)...)
}

// Admin returns an admin client, which is the same in every call.
func (c *Clients) Admin() *kadm.Client {
	c.adminOnce.Do(func() { c.admin = kadm.NewClient(c.NewClient()) })
	return c.admin
}

// Eventually is like the function Eventually, with the cluster's timeout and report. In the context of check, peer.Request authenticates as the admin user.
func (c *Clients) Eventually(what string, check func(context.Context) error) {
	c.t.Helper()
	eventually(peer.WithClientOptions(c.t.Context(), c.Security...), c.t, c.Timeout, what, check, c.Report)
}

// WaitUntil is like Eventually, for a condition that reports no error.
func (c *Clients) WaitUntil(what string, done func() bool) {
	c.t.Helper()
	c.Eventually(what, asCheck(done))
}

// NoError ends the test if err is not nil.
func (c *Clients) NoError(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// NewClient returns a client that is closed when the test ends, unless the caller closes it earlier.
func NewClient(t testing.TB, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(options...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

// Produce writes records and waits until all are acknowledged.
func Produce(ctx context.Context, t testing.TB, client *kgo.Client, records ...*kgo.Record) {
	t.Helper()
	if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		t.Fatalf("produce: %v", err)
	}
}

// Consume polls a consumer until it has received at least n records, and returns them. Any fetch error ends the test.
func Consume(ctx context.Context, t testing.TB, client *kgo.Client, n int) (records []*kgo.Record) {
	t.Helper()
	for len(records) < n {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("consumed %d of %d records: %v", len(records), n, err)
		}
		records = append(records, fetches.Records()...)
	}
	return records
}

// Get requests a path, such as /metrics or /ready, from the HTTP listener at address.
func Get(ctx context.Context, address, path string) (status int, body string, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+path, nil)
	if err != nil {
		return 0, "", err
	}
	web := http.Client{Transport: &http.Transport{DisableKeepAlives: true}} // The node may be restarted or cut off before the next request.
	resp, err := web.Do(req)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(text), err
}
