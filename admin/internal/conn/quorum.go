package conn

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/advice"
	"kvorum/admin/failure"
	"kvorum/admin/internal/brokererror"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// DescribeQuorum returns the first successful DescribeQuorum response, which has exactly one partition, and the DescribeCluster response.
// a.Brokers are controller addresses if controllers is set.
func (a Access) DescribeQuorum(ctx context.Context, controllers bool) (
	*kmsg.DescribeQuorumResponse, *kmsg.DescribeClusterResponse, error,
) {
	got, err := a.describeQuorum(ctx, controllers)
	return got.Quorum, got.cluster, err
}

func (a Access) describeQuorum(ctx context.Context, controllers bool) (DescribedQuorum, error) {
	if !controllers {
		return a.QuorumThroughBrokers(ctx)
	}
	for {
		got, failed := a.firstQuorum(ctx, a.Brokers, true)
		if failed == nil {
			return got, nil
		}
		// The other controllers report a failed controller as active until they have elected a new one.
		electing := errors.Is(errors.Join(failed...), errSilent) && !a.Liveness.overdue()
		if !electing || !clock.Sleep(ctx, retryBackoff) {
			return got, a.noQuorum(ctx, true, failed)
		}
	}
}

// QuorumThroughBrokers describes the quorum through a.Brokers. If they are slow or fail, as an isolated broker does, it also tries the other brokers.
func (a Access) QuorumThroughBrokers(ctx context.Context) (DescribedQuorum, error) {
	var failed []error
	got, err := Hedge[DescribedQuorum]{
		Attempts: 2,
		Retriable: func(err error) bool {
			return errors.As(err, new(*failure.NoController)) || len(a.peers) > 0 && nodeFailed(err)
		},
		Send: func(ctx context.Context, attempt int) (got DescribedQuorum, _ error) {
			if attempt == 0 {
				if got, failed = a.firstQuorum(ctx, a.Brokers, false); failed != nil {
					return got, cmp.Or(errors.Join(failed...), errors.New("no brokers specified"))
				}
				return got, nil
			}
			if got, ok := a.QuorumElsewhere(ctx); ok {
				return got, nil
			}
			return got, &failure.NoController{}
		},
	}.Run(ctx)
	if err != nil {
		return got, a.noQuorum(ctx, false, failed)
	}
	return got, nil
}

// noQuorum explains why none of a.Brokers has described the quorum.
func (a Access) noQuorum(ctx context.Context, controllers bool, failed []error) error {
	addresses := a.Brokers
	all := Reasons(addresses, failed)
	var none *failure.NoController
	switch credentials := credentialsFailure(addresses, failed); {
	case errors.Is(errors.Join(failed...), failure.ErrOnZooKeeper):
		return failure.ErrOnZooKeeper
	case !controllers && errors.As(errors.Join(failed...), &none):
		return none
	case !controllers && slices.ContainsFunc(failed, func(err error) bool { return errcode.CodeOf(err) == errcode.ClusterAuthorizationFailed }):
		return brokererror.FromBroker(kerr.ClusterAuthorizationFailed, "describing the quorum requires the DESCRIBE permission on the cluster",
			errors.Join(failed...))
	case !controllers:
		return UnreachableError(addresses, failed)
	case errors.As(errors.Join(failed...), &none):
		return fmt.Errorf("no controller is active: %s. A majority of the controllers must be running and have free disk space and valid certificates: "+
			"repair the listed causes, and start any controllers that are down. Brokers that were already serving clients continue to do so",
			Reasons(addresses, a.withCauses(ctx, failed)))
	case credentials != nil:
		return credentials
	case slices.ContainsFunc(failed, isAuthenticationError):
		return fmt.Errorf("authentication with the controllers failed at %s: check the username, password and SASL mechanism", all)
	case slices.ContainsFunc(failed, func(err error) bool { return errcode.CodeOf(err) == errcode.UnsupportedVersion }):
		return fmt.Errorf("the controllers do not accept direct requests at %s. Apache Kafka controllers do so once they have elected a leader, and only with "+
			"metadata.version 3.7 or later: try again if they have just started, and otherwise connect to the brokers", all)
	}
	return advice.Errorf(advice.ShowHealth,
		"no controller is reachable at %s: %w and that a majority of the controllers is running; brokers keep serving clients without them",
		all, advice.Errorf(advice.CorrectControllers, "check the addresses"))
}

// WithoutQuorum reports whether a broker responds but does not serve DescribeQuorum.
func WithoutQuorum(ctx context.Context, address string, more ...kgo.Opt) bool {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = ClientID, "1" // without these, the response lists no APIs
	served, err := Send[*kmsg.ApiVersionsResponse](ctx, address, ResponseTimeout, req, more...)
	return err == nil && len(served.ApiKeys) > 0 &&
		!slices.ContainsFunc(served.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == int16(kmsg.DescribeQuorum) })
}

// QuorumFrom describes the quorum through the broker at address. If controllers is set, address is a controller, and QuorumFrom looks up the active
// controller there and queries it.
func QuorumFrom(ctx context.Context, address string, controllers bool, timeout time.Duration, more ...kgo.Opt) (
	*kmsg.DescribeQuorumResponse, *kmsg.DescribeClusterResponse, error,
) {
	cluster := kmsg.NewPtrDescribeClusterRequest()
	if controllers {
		cluster.EndpointType = 2
	}
	node := NewNode(address, more...)
	defer node.Close()
	found, err := SendTo[*kmsg.DescribeClusterResponse](ctx, node, timeout, cluster)
	if err != nil {
		return nil, nil, err
	}
	if err := errcode.Code(found.ErrorCode).Err(); err != nil {
		return nil, nil, fmt.Errorf("describe the cluster: %w", err)
	}
	if controllers {
		active, ok := AddressesOf(found)[kafka.NodeID(found.ControllerID)]
		if !ok {
			return nil, nil, &failure.NoController{}
		}
		address, node = active, NewNode(active, more...)
		defer node.Close()
	}
	req := kmsg.NewPtrDescribeQuorumRequest()
	topic := kmsg.NewDescribeQuorumRequestTopic()
	topic.Topic = kafka.MetadataTopic
	topic.Partitions = append(topic.Partitions, kmsg.NewDescribeQuorumRequestTopicPartition())
	req.Topics = append(req.Topics, topic)
	protocol.QueryOwnRequests(&req.UnknownTags)
	resp, err := SendTo[*kmsg.DescribeQuorumResponse](ctx, node, timeout, req)
	if err == nil {
		err = CheckQuorum(resp)
	}
	if err != nil && ctx.Err() == nil {
		err = notActive(resp, err, controllers, address)
		if !controllers && WithoutQuorum(ctx, address, more...) {
			err = failure.ErrOnZooKeeper
		}
	}
	if err != nil {
		return nil, nil, fmt.Errorf("describe the quorum at %s: %w", address, err)
	}
	return resp, found, nil
}

// notActive converts err to a NoController if that is its cause. The node at address has just responded, or a node that responded has reported it as
// the active controller.
func notActive(resp *kmsg.DescribeQuorumResponse, err error, controllers bool, address string) error {
	code := errcode.CodeOf(err)
	switch {
	case code == errcode.NotController, code == errcode.NotLeaderOrFollower: // it was active but has lost its majority
		return &failure.NoController{}
	case controllers && code == errcode.UnknownServerError:
		return &failure.NoController{
			Said: fmt.Sprintf("it reports the controller at %s as active, but the request to that controller failed: %s", address, Reason(err)),
		}
	case !controllers && code == errcode.RequestTimedOut && resp.ErrorMessage != nil:
		_, cause, _ := strings.Cut(*resp.ErrorMessage, "no controller is active: ")
		return &failure.NoController{Said: cause}
	case !controllers && (timedOut(err) || code == errcode.RequestTimedOut):
		return &failure.NoController{}
	}
	return err
}

// AddressesOf returns the HOST:PORT of each node in a response.
func AddressesOf(found *kmsg.DescribeClusterResponse) map[kafka.NodeID]string {
	out := map[kafka.NodeID]string{}
	for _, b := range found.Brokers {
		out[kafka.NodeID(b.NodeID)] = kafka.HostPort(b.Host, uint16(b.Port))
	}
	return out
}

// CheckQuorum returns an error unless resp describes exactly one partition without an error.
func CheckQuorum(resp *kmsg.DescribeQuorumResponse) error {
	if err := errcode.Code(resp.ErrorCode).Err(); err != nil {
		return err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return errors.New("the response does not describe the metadata log")
	}
	return errcode.Code(resp.Topics[0].Partitions[0].ErrorCode).Err()
}
