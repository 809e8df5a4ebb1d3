package admin

import (
	"cmp"
	"context"
	"crypto/x509"
	stderrors "errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol/errors"
)

// patience is how long a node may take to say what every node can say at once, before
// it counts as one that does not answer. A process that hangs still takes connections,
// and is told from one that works by nothing else.
const patience = 5 * time.Second

// ask sends one request to one node and returns its answer.
func ask[S kmsg.Response](ctx context.Context, address string, timeout time.Duration, req kmsg.Request, more ...kgo.Opt) (S, error) {
	var none S
	options := []kgo.Opt{kgo.SeedBrokers(address), kgo.RequestRetries(0), kgo.ClientID(clientID), kgo.Dialer(newDialer(nil).dial)}
	client, err := kgo.NewClient(append(options, more...)...)
	if err != nil {
		return none, err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	got, err := client.SeedBrokers()[0].Request(ctx, req)
	if err != nil {
		return none, err
	}
	return got.(S), nil
}

// first asks all addresses at the same time and returns what came first; the others
// are told to end, and what they bring all the same is dropped. If nobody answered, the
// errors say why, in the order of the addresses.
func first[T any](ctx context.Context, addresses []string, ask func(context.Context, string) (T, error), drop func(T)) (T, []error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type answer struct {
		of  int
		got T
		err error
	}
	answers := make(chan answer, len(addresses))
	for i, address := range addresses {
		go func() {
			got, err := ask(ctx, address)
			answers <- answer{i, got, err}
		}()
	}
	var best T
	found, failed := false, make([]error, len(addresses))
	for range addresses {
		switch a := <-answers; {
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

// reasons says of each address why it did not answer, in few words.
func reasons(addresses []string, failed []error) string {
	each := make([]string, len(addresses))
	for i, address := range addresses {
		each[i] = address + " (" + reason(failed[i]) + ")"
	}
	return strings.Join(each, ", ")
}

// unreached says why none of some brokers serves this client, and what may be wrong where that leaves
// it open.
func unreached(addresses []string, failed []error) error {
	all := reasons(addresses, failed)
	switch {
	case slices.ContainsFunc(failed, refusedLogin):
		said := fmt.Sprintf("no broker lets this client in at %s: are the name, the password and the mechanism right?", all)
		return &refusal{kerr.SaslAuthenticationFailed, said, stderrors.Join(failed...)}
	case slices.ContainsFunc(failed, silent):
		return advise(ShowControllers, "no broker answers at %s: is one running, and are the addresses right? "+
			"A broker that is starting may be waiting for an active controller", all)
	case slices.ContainsFunc(failed, unexplained):
		return fmt.Errorf("no broker answers at %s: is one running, and are the addresses right?", all)
	}
	return fmt.Errorf("no broker answers at %s", all)
}

// refusedLogin reports whether a broker is there, and did not take the login.
func refusedLogin(err error) bool {
	return stderrors.Is(err, kerr.SaslAuthenticationFailed) || stderrors.Is(err, kerr.UnsupportedSaslMechanism)
}

// silent reports whether a node did not respond in time, as opposed to refusing the connection.
func silent(err error) bool { return timedOut(err) || stderrors.Is(err, errSilent) }

// unexplained reports whether there may be no broker at all, for what a failure says.
func unexplained(err error) bool {
	untrusted := stderrors.As(err, new(x509.UnknownAuthorityError)) || stderrors.As(err, new(x509.HostnameError)) ||
		stderrors.As(err, new(x509.CertificateInvalidError))
	return !untrusted && !stderrors.Is(err, errController) && !stderrors.Is(err, kerr.IllegalSaslState)
}

func reason(err error) string {
	var unknown *net.DNSError
	var none *NoController
	var closed *kgo.ErrFirstReadEOF
	switch {
	case stderrors.As(err, &none) && none.Said != "":
		return none.Said
	case none != nil:
		return "it runs, and knows of no active one"
	case stderrors.Is(err, syscall.ECONNREFUSED):
		return "connection refused"
	case stderrors.As(err, &unknown):
		return fmt.Sprintf("the name %s is not known", unknown.Name)
	case timedOut(err):
		return "no answer"
	case stderrors.Is(err, kerr.SaslAuthenticationFailed):
		_, said, _ := strings.Cut(err.Error(), kerr.SaslAuthenticationFailed.Error()+": ")
		return cmp.Or(said, "it does not take the login")
	case stderrors.Is(err, kerr.IllegalSaslState):
		return "nobody logs in at this port: is security.protocol the right one for it?"
	case errors.CodeOf(err) == errors.MismatchedEndpointType:
		return "that is a broker, and controllers have ports of their own"
	case stderrors.As(err, &closed):
		return "it ended the connection: is that a port for Kafka's clients, and is security.protocol the right one for it?"
	}
	return err.Error()
}

// errController is why a node that runs answers no question about topics.
var errController = stderrors.New("that is a controller: name the port of a broker")

// closedBy finds out whether a node that ended the connection is a controller: those
// speak Kafka's protocol too, and end a connection that asks for a broker's business.
func closedBy(ctx context.Context, address string, err error, more ...kgo.Opt) error {
	var closed *kgo.ErrFirstReadEOF
	if !stderrors.As(err, &closed) {
		return err
	}
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = clientID, "1" // who does not say it is told nothing
	served, failed := ask[*kmsg.ApiVersionsResponse](ctx, address, patience, req, more...)
	if failed != nil || len(served.ApiKeys) == 0 ||
		slices.ContainsFunc(served.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == int16(kmsg.Metadata) }) {
		return err
	}
	return errController
}

// timedOut reports whether an error is of an answer that did not come in time.
func timedOut(err error) bool {
	var timed net.Error
	return stderrors.Is(err, context.DeadlineExceeded) || stderrors.As(err, &timed) && timed.Timeout()
}
