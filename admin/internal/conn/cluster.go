package conn

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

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
	// VerifyBootstrap makes Connect continue through another broker unless the other brokers list the bootstrap address as a live broker. That avoids
	// the stale metadata of a fenced, isolated broker, and the dead brokers behind a load balancer. It costs up to three more connections.
	VerifyBootstrap bool
	// Liveness, if it is set, makes a short, read-only operation skip silent nodes early.
	Liveness *Liveness

	attempt bootstrapAttempt
	peers   []string // addresses of other brokers, which Connect sets with VerifyBootstrap
}

// ClientID is the client.id that brokers use for this client in quotas and request logs.
const ClientID = "kvorum-cli"

// Cluster is a client for the brokers of a cluster. Create it with Connect and release it with Close.
//
// Package topics uses kafka-go to delete topics and to add partitions. Everything else uses franz-go, because kafka-go lacks some requests
// (DeleteRecords, DescribeLogDirs, the state filter of ListGroups) and an idempotent producer, does not follow leader and coordinator changes
// (offsets and groups), and omits the IDs of offline brokers (metadata).
type Cluster struct {
	Access Access // Brokers holds only the seed broker of Client
	// Bootstrap is the bootstrap address that responded first. It is the seed broker unless VerifyBootstrap has chosen another one.
	Bootstrap string
	Client    *kgo.Client
	Admin     *kadm.Client
	// ForwardedTracker tracks the in-flight requests that need the active controller.
	ForwardedTracker forwardedTracker
	// State holds what the packages for the subjects remember between calls. As with the values of a context, each package uses a key of its own type.
	State sync.Map

	stallChecks stallChecks
}

// Connect returns a client for a cluster. It fails if none of a.Brokers responds.
func Connect(ctx context.Context, a Access) (*Cluster, error) {
	c := &Cluster{Access: a}
	c.Access.dialer = newDialer(a.Security)
	start, hooks := time.Now(), kgo.WithHooks(&c.ForwardedTracker)
	s, err := c.Access.firstSeed(ctx, hooks)
	if err != nil {
		return nil, err
	}
	c.Bootstrap = s.address
	// An address that needed a retry is likely to fail again.
	if a.VerifyBootstrap && (len(s.live) > 1 || s.attempt.number > 0) {
		s = c.Access.verify(ctx, s, min(a.Timeout, verifyTimeout+2*time.Since(start)), hooks)
	}
	c.Access.peers = s.verifiedPeers
	for address, id := range s.live {
		a.ExpectBroker(id, address)
	}
	c.use(s.client, s.address)
	return c, nil
}

// Wrap returns a Cluster that uses an existing client. The client has no ForwardedTracker hook, so Within never cancels its requests early.
func Wrap(client *kgo.Client, a Access) *Cluster {
	c := &Cluster{Access: a.WithDialer()}
	c.Bootstrap = client.OptValue(kgo.SeedBrokers).([]string)[0]
	c.use(client, c.Bootstrap)
	return c
}

func (c *Cluster) use(client *kgo.Client, address string) {
	c.Access.Brokers, c.Client, c.Admin = []string{address}, client, kadm.NewClient(client)
	c.Admin.SetTimeoutMillis(int32(min(c.Access.Timeout.Milliseconds(), 1<<31-1)))
}

// Open returns a franz-go client and the address of its seed broker, which is the first of a.Brokers to respond. Brokers that hang or are down do not
// delay it.
func (a Access) Open(ctx context.Context, more ...kgo.Opt) (*kgo.Client, string, error) {
	s, err := a.firstSeed(ctx, more...)
	if err != nil {
		return nil, "", err
	}
	return s.client, s.address, nil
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
		kgo.SeedBrokers(a.addresses()...), kgo.ClientID(ClientID), kgo.RetryTimeoutFn(a.retryTimeout),
		// A repeated request must see a newly created topic immediately.
		kgo.MetadataMinAge(100 * time.Millisecond),
	}, a.ConnectOptions(), a.Liveness.clientOptions(), more)
}

// ConnectOptions returns the options for connecting: the shared dialer and the SASL mechanism from Security.
func (a Access) ConnectOptions() []kgo.Opt {
	options := []kgo.Opt{kgo.Dialer(a.WithDialer().Dial)}
	if mechanism := a.Security.SASL(); mechanism != nil {
		options = append(options, kgo.SASL(trackedMechanism{mechanism, a.attempt.credentialsPending}))
	}
	return options
}

// Close closes the connections to the cluster.
func (c *Cluster) Close() { c.Client.Close() }
