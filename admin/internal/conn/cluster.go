package conn

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/internal/advice"
	"kvorum/admin/schemas"
	"kvorum/internal/kafka"
	"kvorum/security/login"
)

// Access holds the settings for connecting to a cluster.
type Access struct {
	// Brokers are the bootstrap addresses, as HOST:PORT or LISTENER://HOST:PORT. The listener name is ignored.
	Brokers []string
	// Timeout limits each request, including retries.
	Timeout time.Duration
	// Security holds the TLS and SASL settings; nil means plaintext without authentication.
	Security *login.Settings
	// Schemas is the schema registry for Consume.Decode; it may be nil.
	Schemas *schemas.Registry
	// dialer is shared by all clients of one Cluster. If it is nil, each client creates its own.
	dialer *dialer
	// ThroughBrokers sends quorum requests to Brokers, which forward them to the active controller.
	ThroughBrokers bool
	// ControllerSecurity and Controllers apply only with ThroughBrokers, to requests that the brokers cannot forward. The
	// client then connects to the controllers with ControllerSecurity, at the addresses that the brokers report or, if
	// they report none, at Controllers.
	ControllerSecurity *login.Settings
	Controllers        []string
}

// ClientID is the client.id that brokers use for this client in quotas and request logs.
const ClientID = "kvorum-cli"

// Cluster is a client for the brokers of a cluster. Create it with Connect and release it with Close.
//
// Package topics uses kafka-go to delete topics and to add partitions. Everything else uses franz-go, because kafka-go lacks some requests
// (DeleteRecords, DescribeLogDirs, the state filter of ListGroups) and an idempotent producer, does not follow leader and coordinator changes
// (offsets and groups), and omits the IDs of offline brokers (metadata).
type Cluster struct {
	Access Access // Brokers holds only the broker that responded first
	Client *kgo.Client
	Admin  *kadm.Client
	// ForwardedTracker tracks the in-flight requests that need the active controller.
	ForwardedTracker forwardedTracker
}

// Connect returns a client for a cluster. It fails if none of a.Brokers responds.
func Connect(ctx context.Context, a Access) (*Cluster, error) {
	c := &Cluster{Access: a}
	c.Access.dialer = newDialer(a.Security)
	client, address, err := c.Access.Open(ctx, kgo.WithHooks(&c.ForwardedTracker))
	if err != nil {
		return nil, err
	}
	c.use(client, address)
	return c, nil
}

// Wrap returns a Cluster that uses an existing client. The client has no ForwardedTracker hook, so Within never cancels its requests early.
func Wrap(client *kgo.Client, a Access) *Cluster {
	c := &Cluster{Access: a.WithDialer()}
	c.use(client, client.OptValue(kgo.SeedBrokers).([]string)[0])
	return c
}

func (c *Cluster) use(client *kgo.Client, address string) {
	c.Access.Brokers, c.Client, c.Admin = []string{address}, client, kadm.NewClient(client)
	c.Admin.SetTimeoutMillis(int32(min(c.Access.Timeout.Milliseconds(), 1<<31-1)))
}

// Open returns a franz-go client and the address of its seed broker, which is the first of a.Brokers to respond. Brokers that hang or are down do not
// delay it.
func (a Access) Open(ctx context.Context, more ...kgo.Opt) (*kgo.Client, string, error) {
	if len(a.Brokers) == 0 {
		return nil, "", advice.Errorf(advice.NameBrokers, "no brokers specified")
	}
	ctx, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	type opened struct {
		client  *kgo.Client
		address string
	}
	got, failed := FirstSuccess(ctx, a.Brokers, func(ctx context.Context, address string) (opened, error) {
		address = kafka.BootstrapAddress(address)
		one := a
		one.Brokers = []string{address}
		client, err := kgo.NewClient(one.Options(more...)...)
		if err != nil {
			return opened{}, err
		}
		req := kmsg.NewPtrMetadataRequest()
		req.Topics = []kmsg.MetadataRequestTopic{} // empty requests no topics
		if _, err := client.SeedBrokers()[0].Request(ctx, req); err != nil {
			client.Close()
			return opened{}, explainClosed(ctx, address, err, one.ConnectOptions()...)
		}
		return opened{client, address}, nil
	}, func(o opened) { o.client.Close() })
	if failed != nil {
		return nil, "", UnreachableError(a.Brokers, failed)
	}
	return got.client, got.address, nil
}

// addresses returns a.Brokers as HOST:PORT.
func (a Access) addresses() []string {
	all := make([]string, len(a.Brokers))
	for i, address := range a.Brokers {
		all[i] = kafka.BootstrapAddress(address)
	}
	return all
}

// Options returns the options that all franz-go clients share.
func (a Access) Options(more ...kgo.Opt) []kgo.Opt {
	return slices.Concat([]kgo.Opt{
		kgo.SeedBrokers(a.addresses()...), kgo.ClientID(ClientID), kgo.RetryTimeout(a.Timeout),
		// A repeated request must see a newly created topic immediately.
		kgo.MetadataMinAge(100 * time.Millisecond),
	}, a.ConnectOptions(), more)
}

// ConnectOptions returns the options for connecting: the shared dialer and the SASL mechanism from Security.
func (a Access) ConnectOptions() []kgo.Opt {
	options := []kgo.Opt{kgo.Dialer(a.WithDialer().Dial)}
	if mechanism := a.Security.SASL(); mechanism != nil {
		options = append(options, kgo.SASL(mechanism))
	}
	return options
}

// Close closes the connections to the cluster.
func (c *Cluster) Close() { c.Client.Close() }
