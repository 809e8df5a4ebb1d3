package conn

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/advice"
	"kvorum/admin/failure"
	"kvorum/admin/internal/brokererror"
	"kvorum/internal/kafka"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/security/login"
)

// toControllers returns an Access whose Brokers are the controllers, given the outcome of DescribeQuorum through the brokers.
func (a Access) toControllers(quorum *kmsg.DescribeQuorumResponse, err error) (Access, error) {
	direct := Access{Timeout: a.Timeout, Security: a.ControllerSecurity, Liveness: a.Liveness}
	if err == nil {
		for _, n := range quorum.Nodes {
			if len(n.Listeners) > 0 {
				direct.Brokers = append(direct.Brokers, kafka.HostPort(n.Listeners[0].Host, n.Listeners[0].Port))
			}
		}
	} else if !errors.Is(err, failure.ErrOnZooKeeper) || len(a.Controllers) == 0 {
		return direct, err
	}
	if len(direct.Brokers) == 0 {
		direct.Brokers = a.Controllers
	}
	if len(direct.Brokers) == 0 {
		return direct, advice.Errorf(advice.ConfigureControllers, "the brokers do not report the controller addresses, which requires Apache Kafka 3.9 or later")
	}
	return direct, nil
}

// Route decides where one of kvorum's own requests for the active controller is sent. The result keeps ThroughBrokers
// if a broker forwards the request, and is direct otherwise: Apache Kafka and earlier releases do not forward it.
func (a Access) Route(ctx context.Context, key protocol.Key) (Access, error) {
	if !a.ThroughBrokers {
		return a, nil
	}
	found, err := a.describeQuorum(ctx, false)
	notForwarded := errors.New("the brokers cannot forward this request, because they or the controllers run Apache Kafka or an earlier release")
	if err == nil && protocol.ServesOwnRequest(&found.Quorum.UnknownTags, key) {
		if found.retried { // The address also leads to a dead broker.
			if other, ok := a.QuorumElsewhere(ctx); ok {
				found = other
			}
		}
		if !slices.Contains(a.Brokers, found.Address) { // The given brokers are isolated or unreliable.
			a.Brokers = []string{found.Address}
		}
		if address, rejected := a.forwarder(ctx, key); address != "" {
			a.Brokers = slices.Concat([]string{address}, slices.DeleteFunc(slices.Clone(a.Brokers), func(b string) bool { return b == address }))
			return a, nil
		} else if rejected {
			notForwarded = brokererror.FromBroker(kerr.ClusterAuthorizationFailed, "reading the metadata log through a broker requires a super user, "+
				"or an ACL that allows CLUSTER_ACTION on the cluster", errcode.ClusterAuthorizationFailed.Err())
		}
	}
	onZooKeeper := err != nil
	direct, err := a.toControllers(found.Quorum, err)
	if err != nil {
		return direct, err
	}
	if SecurityProtocolOf(direct.Security) == kafka.Plaintext && SecurityProtocolOf(a.Security) != kafka.Plaintext && direct.RejectsClient(ctx) {
		direct.Security = a.Security
	}
	if onZooKeeper { // The brokers did not report these controllers.
		return direct, a.checkSameCluster(ctx, direct)
	}
	failed := direct.probeControllers(ctx)
	if failed != nil {
		return direct, advice.Errorf(advice.UseNodeSettings, "%w, and this client cannot connect to a controller: %s", notForwarded, Reasons(direct.Brokers, failed))
	}
	return direct, nil
}

// forwarder returns the first of the brokers that forwards a request for this principal. If there is none, refused
// reports whether a broker knows the request and denied access.
func (a Access) forwarder(ctx context.Context, key protocol.Key) (address string, rejected bool) {
	address, failed := FirstSuccess(ctx, a.Brokers, func(ctx context.Context, address string) (string, error) {
		serves, err := a.ServesOwn(ctx, address, a.Timeout, key)
		switch {
		case !serves:
			return "", errors.Join(errors.ErrUnsupported, err)
		case key == protocol.KeyReadMetadataLog:
			reader := LogReader{Access: a}
			defer reader.Close()
			_, err = reader.Read(ctx, address, protocol.MetadataLogQuery{LeaderEpoch: kafka.NoEpoch}) // returns no records
		}
		return address, err
	}, func(string) {})
	return address, slices.ContainsFunc(failed, func(err error) bool { return errcode.CodeOf(err) == errcode.ClusterAuthorizationFailed })
}

// SecurityProtocolOf returns the security protocol that client settings use.
func SecurityProtocolOf(s *login.Settings) kafka.SecurityProtocol {
	switch encrypted, sasl := s.TLS("") != nil, s.SASL() != nil; {
	case encrypted && sasl:
		return kafka.SASLSSL
	case encrypted:
		return kafka.SSL
	case sasl:
		return kafka.SASLPlaintext
	}
	return kafka.Plaintext
}
