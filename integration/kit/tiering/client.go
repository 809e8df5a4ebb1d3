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
	*cluster.Clients

	t      testing.TB
	client *kgo.Client
}

// Connect returns a client that notices leader changes quickly.
func Connect(t testing.TB, bootstrap []string, options ...kgo.Opt) *Client {
	t.Helper()
	clients := cluster.Connect(t, bootstrap, slices.Concat([]kgo.Opt{
		kgo.AlwaysRetryEOF(), kgo.MetadataMinAge(50 * time.Millisecond), kgo.UnknownTopicRetries(-1), kgo.FetchMaxWait(100 * time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }),
	}, options)...)
	clients.Timeout = Timeout
	return &Client{Clients: clients, t: t, client: clients.NewClient()}
}

// SetConfigs changes configs of a topic in one request.
func (c *Client) SetConfigs(topic string, configs map[string]string) {
	c.t.Helper()
	c.Eventually("the configs of "+topic+" to change", func(ctx context.Context) error {
		return firstConfigError(c.Admin().AlterTopicConfigs(ctx, changes(configs), topic))
	})
}

// SetBrokerConfigs changes the cluster-wide defaults of dynamic broker configs.
func (c *Client) SetBrokerConfigs(configs map[string]string) {
	c.t.Helper()
	c.Eventually("the broker configs to change", func(ctx context.Context) error {
		return firstConfigError(c.Admin().AlterBrokerConfigs(ctx, changes(configs)))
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
