package admin

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/internal/conn"
	"kvorum/admin/schemas"
	"kvorum/protocol"
	"kvorum/security/login"
)

// Access holds the settings for connecting to a cluster. Pass it to [Connect], or to a function that takes a [kvorum/admin/connection.Access].
type Access struct {
	// Brokers are the bootstrap addresses, as HOST:PORT or LISTENER://HOST:PORT. The listener name is ignored.
	Brokers []string
	// Timeout limits each request, including retries.
	Timeout time.Duration
	// Security holds the TLS and SASL settings; nil means plaintext without authentication.
	Security *login.Settings
	// Schemas is the schema registry for records.Consume.Decode; it may be nil.
	Schemas *schemas.Registry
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

	_ struct{} // Literals must name their fields, so that a release can add fields.
}

// Internal converts a for the packages below admin, and makes it a [kvorum/admin/connection.Access].
//
// Unstable: Internal is exported only for kvorum's own packages.
func (a Access) Internal() conn.Access {
	return conn.Access{
		Brokers: a.Brokers, Timeout: a.Timeout, Security: a.Security, Schemas: a.Schemas,
		ThroughBrokers: a.ThroughBrokers, ControllerSecurity: a.ControllerSecurity, Controllers: a.Controllers,
		VerifyBootstrap: a.VerifyBootstrap, Liveness: (*conn.Liveness)(a.Liveness),
	}
}

// publicAccess is the inverse of Access.Internal.
func publicAccess(a conn.Access) Access {
	return Access{
		Brokers: a.Brokers, Timeout: a.Timeout, Security: a.Security, Schemas: a.Schemas,
		ThroughBrokers: a.ThroughBrokers, ControllerSecurity: a.ControllerSecurity, Controllers: a.Controllers,
		VerifyBootstrap: a.VerifyBootstrap, Liveness: (*Liveness)(a.Liveness),
	}
}

// Cluster is a client for the brokers of a cluster. Create it with [Connect], pass it to the functions that take a [kvorum/admin/connection.Cluster], and
// release it with Close.
type Cluster struct {
	handle
	conn *conn.Cluster
}

// handle keeps the name of the embedded field unexported.
type handle = conn.Handle

func clusterOf(c *conn.Cluster) *Cluster {
	return &Cluster{handle: conn.NewHandle(c), conn: c}
}

// Connect returns a client for a cluster. It fails if none of a.Brokers responds.
func Connect(ctx context.Context, a Access) (*Cluster, error) {
	c, err := conn.Connect(ctx, a.Internal())
	if err != nil {
		return nil, err
	}
	return clusterOf(c), nil
}

// NewCluster returns a Cluster that sends its requests with a client from a.Open, for callers that also send their own requests. Close closes the
// client. If no controller is active, the client's requests wait for one until a.Timeout, whereas a Cluster from Connect fails early.
func NewCluster(client *kgo.Client, a Access) *Cluster {
	return clusterOf(conn.Wrap(client, a.Internal()))
}

// Open returns a franz-go client and the address of its seed broker, which is the first of a.Brokers to respond. Brokers that hang or are down do not
// delay it.
func (a Access) Open(ctx context.Context, more ...kgo.Opt) (*kgo.Client, string, error) {
	return a.Internal().Open(ctx, more...)
}

// ID returns the cluster ID. It requires no ACL.
func (c *Cluster) ID(ctx context.Context) (string, error) { return c.conn.ID(ctx) }

// Close closes the connections to the cluster.
func (c *Cluster) Close() { c.conn.Close() }

// Fallback returns direct access to the controllers at addresses if requests with key cannot be routed through the
// brokers of a, and a itself otherwise. The operator did not name these controllers, so they may belong to another
// cluster: they are used only if they have the brokers' cluster ID or, when no broker reports it, if all brokers are on
// this machine and the request changes nothing. clusterID is set if they are used, and declined explains why they must
// not be. The Access is always usable.
func (a Access) Fallback(ctx context.Context, key protocol.Key, addresses []string) (_ Access, clusterID string, declined error) {
	chosen, clusterID, declined := a.Internal().Fallback(ctx, key, addresses)
	return publicAccess(chosen), clusterID, declined
}

// RejectsClient reports whether the controllers at a.Brokers accept connections but do not serve a client with
// a.Security, as a listener that requires TLS or SASL does with a plaintext client.
func (a Access) RejectsClient(ctx context.Context) bool { return a.Internal().RejectsClient(ctx) }

// Explain adds the likely cause to an error from an operation. If err is a timeout and no controller is active, Explain returns a
// [kvorum/admin/failure.NoController]: alone if a request needed the controller, and otherwise together with err, as a possible cause.
// In all other cases it returns err.
func (c *Cluster) Explain(ctx context.Context, err error) error { return c.conn.Explain(ctx, err) }

// DescribeQuorum returns the responses to DescribeQuorum and DescribeCluster requests. a.Brokers are controller addresses if controllers is set.
func (a Access) DescribeQuorum(ctx context.Context, controllers bool) (
	*kmsg.DescribeQuorumResponse, *kmsg.DescribeClusterResponse, error,
) {
	return a.Internal().DescribeQuorum(ctx, controllers)
}

// Liveness is the failure detector of one short, read-only operation. Set it in [Access] to skip a node that has sent nothing although another node has
// responded. A node that is only slow to complete a request keeps its whole timeout. A skipped node is not tried again, and all requests to it fail
// immediately.
//
// Liveness is safe for concurrent use. A nil Liveness skips no node.
type Liveness liveness

type liveness = conn.Liveness

// NewLiveness returns a Liveness for an operation that starts now.
func NewLiveness() *Liveness { return (*Liveness)(conn.NewLiveness()) }

// Unreachable returns an error for each broker that the operation has tried and failed to reach, sorted by ID.
func (l *Liveness) Unreachable() []error { return (*conn.Liveness)(l).Unreachable() }
