package conn

import (
	"context"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/advice"
	"kvorum/internal/kafka"
)

const (
	// bootstrapAttempts limits the connections to one bootstrap address. If a load balancer picks one of three brokers at random and one is dead, all
	// attempts fail once in 6,561 times.
	bootstrapAttempts = 8
	// maxPeers is the number of brokers that are consulted in addition to the bootstrap broker, regardless of the size of the cluster.
	maxPeers = 3
	// verifyTimeout, plus twice the time that bootstrapping took, limits the wait for those brokers.
	verifyTimeout = 2 * time.Second
)

// lookupHost resolves a bootstrap name. Tests replace it.
var lookupHost = net.DefaultResolver.LookupHost

// bootstrapAttempt identifies one attempt to reach a node through a bootstrap address.
type bootstrapAttempt struct {
	address  string
	number   int
	received *atomic.Bool // whether any attempt has received a byte
	// credentialsPending is set while the SASL mechanism of this attempt has no credentials yet.
	credentialsPending *atomic.Bool
}

// target returns the address to dial. Retries rotate through the IP addresses of a name, because net.Dialer stops at one that accepts the connection.
func (b bootstrapAttempt) target(ctx context.Context, address string) string {
	host, port, err := net.SplitHostPort(address)
	if err != nil || address != b.address || b.number == 0 || b.received.Load() { // Later connections use the name again.
		return address
	}
	ips, _ := lookupHost(ctx, host) // Dialing the name reports the error.
	if len(ips) == 0 {
		return address
	}
	slices.Sort(ips) // A DNS server may rotate them too.
	return net.JoinHostPort(ips[b.number%len(ips)], port)
}

// bootstrap is like FirstSuccess for a.Brokers, but retries an address whose connection fails or stays silent, because the address may stand for
// several nodes. send must connect with the Access that it receives.
func bootstrap[T any](ctx context.Context, a Access, send func(ctx context.Context, a Access, address string) (T, error), drop func(T)) (T, []error) {
	return FirstSuccess(ctx, a.Brokers, func(ctx context.Context, address string) (T, error) {
		var received atomic.Bool
		return Hedge[T]{
			Attempts: bootstrapAttempts, progressing: received.Load, drop: drop,
			Retriable: func(err error) bool {
				return !isCredentialError(err) && (closedByPeer(err) || dialFailed(err) && !silent(err))
			},
			Send: func(ctx context.Context, number int) (T, error) {
				one := a
				one.attempt = bootstrapAttempt{kafka.BootstrapAddress(address), number, &received, new(atomic.Bool)}
				got, err := send(ctx, one, address)
				if timedOut(err) && !isCredentialError(err) && one.attempt.credentialsPending.Load() {
					err = &credentialError{a.Security.SASL(), errCredentialsPending}
				}
				return got, err
			},
		}.Run(ctx)
	}, drop)
}

// seed is a client whose seed broker has responded.
type seed struct {
	client    *kgo.Client
	address   string
	attempt   bootstrapAttempt
	clusterID string
	live      map[string]int32 // the IDs of the unfenced brokers in this broker's metadata, by address
	// verifiedPeers are the addresses at which other brokers of the same cluster have responded.
	verifiedPeers []string
}

func (s *seed) close() { s.client.Close() }

func (s *seed) lists(address string) bool { _, ok := s.live[address]; return ok }

// peers returns the addresses of up to maxPeers other brokers, in no particular order.
func (s *seed) peers() (addresses []string) {
	for address := range s.live {
		if address != s.address && len(addresses) < maxPeers {
			addresses = append(addresses, address)
		}
	}
	return addresses
}

// firstSeed returns the first of a.Brokers to respond.
func (a Access) firstSeed(ctx context.Context, more ...kgo.Opt) (*seed, error) {
	if len(a.Brokers) == 0 {
		return nil, advice.Errorf(advice.NameBrokers, "no brokers specified")
	}
	ctx, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	s, failed := bootstrap(ctx, a, func(ctx context.Context, a Access, address string) (*seed, error) {
		return a.openSeed(ctx, kafka.BootstrapAddress(address), more...)
	}, (*seed).close)
	if failed == nil {
		return s, nil
	}
	for i, address := range a.addresses() {
		failed[i] = explainClosed(ctx, address, failed[i], a.ConnectOptions()...)
	}
	return nil, UnreachableError(a.Brokers, failed)
}

func (a Access) openSeed(ctx context.Context, address string, more ...kgo.Opt) (*seed, error) {
	a.Brokers = []string{address}
	client, err := kgo.NewClient(a.Options(more...)...)
	if err != nil {
		return nil, err
	}
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{} // empty requests no topics
	resp, err := req.RequestWith(ctx, client.SeedBrokers()[0])
	if err != nil {
		client.Close()
		return nil, err
	}
	s := &seed{client: client, address: address, attempt: a.attempt, clusterID: OrEmpty(resp.ClusterID), live: map[string]int32{}}
	for _, b := range resp.Brokers {
		s.live[kafka.HostPort(b.Host, uint16(b.Port))] = b.NodeID
	}
	return s, nil
}

// verify returns the seed to use, and closes first if that is another one. It compares the broker lists of first and its peers, which requires no ACL
// and no controller.
func (a Access) verify(ctx context.Context, first *seed, timeout time.Duration, more ...kgo.Opt) *seed {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	peers, results := first.peers(), make(chan *seed)
	for _, address := range peers {
		go func() {
			s, _ := a.openSeed(ctx, address, more...) // A peer that fails confirms nothing.
			results <- s
		}()
	}
	seeds := []*seed{first}
	for range peers {
		switch s := <-results; {
		case s == nil:
		case s.clusterID != first.clusterID: // Behind a tunnel, an advertised address can lead to another cluster.
			s.close()
		default:
			if seeds = append(seeds, s); confirmed(first, seeds) || len(seeds) > 2 && confirmed(chooseSeed(seeds), seeds) {
				cancel()
			}
		}
	}
	chosen := chooseSeed(seeds)
	for _, s := range seeds {
		if s == chosen {
			continue
		}
		if confirmed(chosen, seeds) && chosen.lists(s.address) {
			chosen.verifiedPeers = append(chosen.verifiedPeers, s.address)
		}
		s.close()
	}
	return chosen
}

// chooseSeed returns the first seed that is confirmed, or else the first that is not an alias, or else the first.
func chooseSeed(seeds []*seed) *seed {
	i := slices.IndexFunc(seeds, func(s *seed) bool { return confirmed(s, seeds) })
	if i < 0 {
		i = slices.IndexFunc(seeds, func(s *seed) bool { return s.lists(s.address) })
	}
	return seeds[max(i, 0)]
}

// confirmed reports whether both s and another broker list s as live. An isolated broker does not learn that it has been fenced, so its own list is
// not enough. No broker lists a load balancer, and its list does not count, because it may have come from s.
func confirmed(s *seed, seeds []*seed) bool {
	return s.lists(s.address) && slices.ContainsFunc(seeds, func(other *seed) bool {
		return other != s && other.lists(other.address) && other.lists(s.address)
	})
}
