package tiering

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
)

// Timeout limits each wait, and allows for a busy machine.
const Timeout = 2 * time.Minute

// Client is a test's connection to a cluster. Its methods fail the test unless they return an error.
type Client struct {
	Admin *kadm.Client

	t       testing.TB
	client  *kgo.Client
	options []kgo.Opt
}

// Connect returns a client that notices leader changes quickly. The options must include the seed brokers.
func Connect(t testing.TB, options ...kgo.Opt) *Client {
	t.Helper()
	c := &Client{t: t, options: slices.Concat([]kgo.Opt{
		kgo.AlwaysRetryEOF(), kgo.MetadataMinAge(50 * time.Millisecond), kgo.UnknownTopicRetries(-1), kgo.FetchMaxWait(100 * time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }),
	}, options)}
	c.client = c.Open()
	c.Admin = kadm.NewClient(c.client)
	return c
}

// Open returns another franz-go client of the cluster. It is closed when the test ends, unless the caller closes it earlier.
func (c *Client) Open(options ...kgo.Opt) *kgo.Client {
	c.t.Helper()
	client, err := kgo.NewClient(slices.Concat(c.options, options)...)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(client.Close)
	return client
}

// Await repeats a check until it succeeds. It reports the last error that is not the timeout itself.
func (c *Client) Await(what string, check func(context.Context) error) {
	c.t.Helper()
	var last error
	err := cluster.Until(c.t.Context(), Timeout, func(ctx context.Context) error {
		err := check(ctx)
		if ctx.Err() == nil || last == nil {
			last = err
		}
		return err
	})
	if err != nil {
		c.t.Fatalf("timed out waiting for %s: %v", what, last)
	}
}

// SetConfigs changes configs of a topic in one request.
func (c *Client) SetConfigs(topic string, configs map[string]string) {
	c.t.Helper()
	c.Await("the configs of "+topic+" to change", func(ctx context.Context) error {
		return firstConfigError(c.Admin.AlterTopicConfigs(ctx, changes(configs), topic))
	})
}

// SetBrokerConfigs changes the cluster-wide defaults of dynamic broker configs.
func (c *Client) SetBrokerConfigs(configs map[string]string) {
	c.t.Helper()
	c.Await("the broker configs to change", func(ctx context.Context) error {
		return firstConfigError(c.Admin.AlterBrokerConfigs(ctx, changes(configs)))
	})
}

func changes(configs map[string]string) (all []kadm.AlterConfig) {
	for name, value := range configs {
		all = append(all, kadm.AlterConfig{Name: name, Value: &value})
	}
	return all
}

func firstConfigError(responses kadm.AlterConfigsResponses, err error) error {
	for _, r := range responses {
		if r.Err != nil {
			return errors.Join(r.Err, errors.New(r.ErrMessage))
		}
	}
	return err
}
