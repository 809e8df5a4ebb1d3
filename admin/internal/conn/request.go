package conn

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"kvorum/admin/advice"
	"kvorum/admin/failure"
	"kvorum/admin/internal/brokererror"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// ResponseTimeout is the timeout for requests that a healthy node handles immediately. A node that exceeds it counts as unresponsive. A hung process still
// accepts connections, so only a timeout can detect it.
const ResponseTimeout = 5 * time.Second

// Send sends one request to one node and returns the response.
func Send[S kmsg.Response](ctx context.Context, address string, timeout time.Duration, req kmsg.Request, more ...kgo.Opt) (S, error) {
	node := NewNode(address, more...)
	defer node.Close()
	return SendTo[S](ctx, node, timeout, req)
}

// Node sends consecutive requests to one node on a shared connection. On a secured cluster, a TLS handshake and SCRAM authentication cost more than most
// requests. A Node does not retry a request if the connection has failed, so it must not be kept idle.
type Node struct {
	client *kgo.Client
	err    error // the reason that client is nil
}

// NewNode returns a client for the node at address. It connects on the first request, which also reports invalid options.
func NewNode(address string, more ...kgo.Opt) *Node {
	options := []kgo.Opt{kgo.SeedBrokers(kafka.BootstrapAddress(address)), kgo.RequestRetries(0), kgo.ClientID(ClientID), kgo.Dialer(Access{}.Dial)}
	client, err := kgo.NewClient(append(options, more...)...)
	return &Node{client, err}
}

// Close closes the connection.
func (n *Node) Close() {
	if n.err == nil {
		n.client.Close()
	}
}

// SendTo sends a request to a node and returns the response.
func SendTo[S kmsg.Response](ctx context.Context, n *Node, timeout time.Duration, req kmsg.Request) (none S, _ error) {
	if n.err != nil {
		return none, n.err
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	got, err := n.client.SeedBrokers()[0].Request(ctx, req)
	if err != nil {
		return none, err
	}
	return got.(S), nil
}

// FirstSuccess calls send for all addresses concurrently and returns the first successful result. It cancels the other calls and passes their results, if
// any, to drop. If every call fails, it returns the errors in the order of the addresses.
func FirstSuccess[T any](ctx context.Context, addresses []string, send func(context.Context, string) (T, error), drop func(T)) (T, []error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type answer struct {
		of  int
		got T
		err error
	}
	responses := make(chan answer, len(addresses))
	for i, address := range addresses {
		go func() {
			got, err := send(ctx, address)
			responses <- answer{i, got, err}
		}()
	}
	var best T
	found, failed := false, make([]error, len(addresses))
	for range addresses {
		switch a := <-responses; {
		case a.err != nil:
			failed[a.of] = a.err
		case found:
			drop(a.got)
		default:
			best, found = a.got, true
			cancel()
		}
	}
	if found {
		failed = nil
	}
	return best, failed
}

// Reasons formats each address with a short reason for its failure.
func Reasons(addresses []string, failed []error) string {
	each := make([]string, len(addresses))
	for i, address := range addresses {
		each[i] = address + " (" + Reason(failed[i]) + ")"
	}
	return strings.Join(each, ", ")
}

// UnreachableError returns the error for brokers that all failed to serve this client. It adds a hint if the individual errors do not show the cause.
func UnreachableError(addresses []string, failed []error) error {
	if err := credentialsFailure(addresses, failed); err != nil {
		return err
	}
	all := Reasons(addresses, failed)
	switch {
	case slices.ContainsFunc(failed, isAuthenticationError):
		message := fmt.Sprintf("authentication failed at %s: check the username, password and SASL mechanism", all)
		return brokererror.FromBroker(kerr.SaslAuthenticationFailed, message, errors.Join(failed...))
	case slices.ContainsFunc(failed, silent):
		return advice.Errorf(advice.ShowControllers,
			"no broker is reachable at %s: check the addresses and that a broker is running; a broker that is starting may be waiting for an active controller", all)
	case slices.ContainsFunc(failed, unexplained):
		return fmt.Errorf("no broker is reachable at %s: check the addresses and that a broker is running", all)
	}
	return fmt.Errorf("no broker is reachable at %s", all)
}

// isAuthenticationError reports whether a broker responded and rejected the SASL credentials or mechanism.
func isAuthenticationError(err error) bool {
	return errors.Is(err, kerr.SaslAuthenticationFailed) || errors.Is(err, kerr.UnsupportedSaslMechanism)
}

// silent reports whether a node did not respond in time, as opposed to refusing the connection.
func silent(err error) bool {
	return timedOut(err) || errors.Is(err, errUnresponsive) || errors.Is(err, errSilent)
}

// unexplained reports whether err leaves open that no broker is running at the address.
func unexplained(err error) bool {
	return !errors.Is(err, errController) && !errors.Is(err, kerr.IllegalSaslState)
}

// Reason returns a short explanation of a failed request to one node.
func Reason(err error) string {
	var unknown *net.DNSError
	var none *failure.NoController
	var closed *kgo.ErrFirstReadEOF
	switch {
	case isCredentialError(err):
		return err.Error()
	case errors.As(err, &none) && none.Said != "":
		return none.Said
	case none != nil:
		return "running, but knows of no active controller"
	case errors.Is(err, syscall.ECONNREFUSED):
		return "connection refused"
	case errors.As(err, &unknown):
		return fmt.Sprintf("host %s not found", unknown.Name)
	case errors.Is(err, errSilent):
		return errSilent.Error()
	case timedOut(err):
		return "timed out"
	case errors.Is(err, kerr.SaslAuthenticationFailed):
		_, message, _ := strings.Cut(err.Error(), kerr.SaslAuthenticationFailed.Error()+": ")
		return cmp.Or(message, "authentication failed")
	case errors.Is(err, kerr.IllegalSaslState):
		return "this listener does not use SASL: check security.protocol"
	case errcode.CodeOf(err) == errcode.MismatchedEndpointType:
		return "this is a broker listener: use the port of a controller listener"
	case errors.As(err, &closed):
		return "connection closed by the server: check that the port is a Kafka client listener and that security.protocol matches it"
	}
	return err.Error()
}

// errController means that a broker request was sent to a controller listener.
var errController = errors.New("this is a controller listener: use the port of a broker listener")

// explainClosed returns errController if the node that closed the connection is a controller, and err otherwise. Controllers also speak the Kafka
// protocol, but close the connection on a request that only brokers serve.
func explainClosed(ctx context.Context, address string, err error, more ...kgo.Opt) error {
	var closed *kgo.ErrFirstReadEOF
	if !errors.As(err, &closed) {
		return err
	}
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = ClientID, "1" // without these, the response lists no APIs
	served, failed := Send[*kmsg.ApiVersionsResponse](ctx, address, ResponseTimeout, req, more...)
	if failed != nil || len(served.ApiKeys) == 0 ||
		slices.ContainsFunc(served.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == int16(kmsg.Metadata) }) {
		return err
	}
	return errController
}

// timedOut reports whether err is a timeout.
func timedOut(err error) bool {
	var timed net.Error
	return errors.Is(err, context.DeadlineExceeded) || errors.As(err, &timed) && timed.Timeout()
}

// OrEmpty returns the value of a nullable string in a response, or "" for null.
func OrEmpty(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

// NodeConcurrency limits the number of nodes that are queried concurrently.
const NodeConcurrency = 16

// EachBroker calls do for every broker, with limited concurrency.
func EachBroker[B any](brokers []B, do func(int, *B)) {
	var group errgroup.Group
	group.SetLimit(NodeConcurrency)
	for i := range brokers {
		group.Go(func() error {
			do(i, &brokers[i])
			return nil
		})
	}
	_ = group.Wait() // the goroutines return no errors
}
