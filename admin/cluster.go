package admin

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/schemas"
	"kvorum/security/login"
)

// Access says how a cluster is reached.
type Access struct {
	// Brokers are asked first, HOST:PORT; they name the others.
	Brokers []string
	// Timeout bounds one answer, retries included.
	Timeout time.Duration
	// Security is how brokers are reached that want TLS or a login; nil for others.
	Security *login.Settings
	// Schemas is where the schemas of records are, for Consume.Decode; nil for nowhere.
	Schemas *schemas.Registry
	// dialer is what the clients of one command share, nil for one of their own.
	dialer *dialer
	// ThroughBrokers says that questions about the quorum go to Brokers, which ask the active controller.
	ThroughBrokers bool
	// ControllerSecurity and Controllers apply only with ThroughBrokers, to requests that the brokers cannot forward. The
	// client then connects to the controllers with ControllerSecurity, at the addresses that the brokers report or, if
	// they report none, at Controllers.
	ControllerSecurity *login.Settings
	Controllers        []string
}

// clientID is what brokers know the command line by, in quotas and request logs.
const clientID = "kvorum-cli"

// Cluster is the way to the brokers of a cluster.
//
// kafka-go changes topics (Topics). franz-go does the rest, for want in kafka-go of the
// requests (DeleteRecords, DescribeLogDirs, the group states of ListGroups), of an
// idempotent producer, of following leaders and coordinators that move (offsets and
// groups), or of the ids of brokers that are gone (metadata).
type Cluster struct {
	access Access // its Brokers are the one that answered first
	client *kgo.Client
	admin  *kadm.Client
	// controlled are the requests under way that wait for a controller.
	controlled controlled
	rates      throttleMemory
}

// Connect opens the way to a cluster and sees that somebody answers.
func Connect(ctx context.Context, a Access) (*Cluster, error) {
	c := &Cluster{access: a}
	c.access.dialer = newDialer(a.Security)
	client, address, err := c.access.Open(ctx, kgo.WithHooks(&c.controlled))
	if err != nil {
		return nil, err
	}
	c.access.Brokers, c.client, c.admin = []string{address}, client, kadm.NewClient(client)
	c.admin.SetTimeoutMillis(int32(min(a.Timeout.Milliseconds(), 1<<31-1)))
	return c, nil
}

// Open makes a client, and returns the broker that it knows: the one that answered
// first. Whoever of the others hangs or is gone keeps nobody waiting.
func (a Access) Open(ctx context.Context, more ...kgo.Opt) (*kgo.Client, string, error) {
	if len(a.Brokers) == 0 {
		return nil, "", advise(NameBrokers, "no brokers are named")
	}
	ctx, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	type opened struct {
		client  *kgo.Client
		address string
	}
	got, failed := first(ctx, a.Brokers, func(ctx context.Context, address string) (opened, error) {
		one := a
		one.Brokers = []string{address}
		client, err := kgo.NewClient(one.options(more...)...)
		if err != nil {
			return opened{}, err
		}
		req := kmsg.NewPtrMetadataRequest()
		req.Topics = []kmsg.MetadataRequestTopic{} // none
		if _, err := client.SeedBrokers()[0].Request(ctx, req); err != nil {
			client.Close()
			return opened{}, closedBy(ctx, address, err, one.reach()...)
		}
		return opened{client, address}, nil
	}, func(o opened) { o.client.Close() })
	if failed != nil {
		return nil, "", unreached(a.Brokers, failed)
	}
	return got.client, got.address, nil
}

// options are those of every franz-go client.
func (a Access) options(more ...kgo.Opt) []kgo.Opt {
	return slices.Concat([]kgo.Opt{
		kgo.SeedBrokers(a.Brokers...), kgo.ClientID(clientID), kgo.RetryTimeout(a.Timeout),
		// A topic that was just made must be seen at once by who asks a second time.
		kgo.MetadataMinAge(100 * time.Millisecond),
	}, a.reach(), more)
}

// reach is how a client connects: by the dialer that a command shares, and as whom
// Security says.
func (a Access) reach() []kgo.Opt {
	if a.dialer == nil {
		a.dialer = newDialer(a.Security)
	}
	options := []kgo.Opt{kgo.Dialer(a.dialer.dial)}
	if mechanism := a.Security.SASL(); mechanism != nil {
		options = append(options, kgo.SASL(mechanism))
	}
	return options
}

// Close ends what Connect began.
func (c *Cluster) Close() { c.client.Close() }
