package admin

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// QuorumStatus is the state of the metadata quorum, as reported by the active controller.
type QuorumStatus struct {
	ClusterID     string            `json:"cluster_id"`
	Leader        kafka.NodeID      `json:"leader"`
	Epoch         kafka.LeaderEpoch `json:"epoch"`
	HighWatermark kafka.Offset      `json:"high_watermark"`
	Voters        []QuorumReplica   `json:"voters"`
	Observers     []QuorumReplica   `json:"observers"`
	// Changed is true once controllers have been added or removed. Controllers of releases that do not support voter changes then fail to start. It is
	// nil for Apache Kafka controllers and older releases.
	Changed *bool `json:"changed,omitempty"`
	// Registered lists the controllers that can be unregistered. kvorum controllers report it from metadata.version 4.4-IV2 on. See also Left.
	Registered []kafka.NodeID `json:"registered,omitempty"`
}

// Left returns the controllers that are still registered but are neither voters nor running.
func (s *QuorumStatus) Left(now time.Time) (ids []kafka.NodeID) {
	for _, id := range s.Registered {
		if s.voter(id) < 0 && !s.follows(id, now) {
			ids = append(ids, id)
		}
	}
	return ids
}

func (s *QuorumStatus) voter(id kafka.NodeID) int {
	return slices.IndexFunc(s.Voters, func(r QuorumReplica) bool { return r.ID == id })
}

// follows reports whether id is an observer that has fetched recently.
func (s *QuorumStatus) follows(id kafka.NodeID, now time.Time) bool {
	at := s.observer(id)
	return at >= 0 && now.Sub(time.UnixMilli(s.Observers[at].LastFetchMs)) < stoppedAfter
}

// QuorumReplica is a voter or an observer of the metadata log.
type QuorumReplica struct {
	ID           kafka.NodeID      `json:"id"`
	DirectoryID  kafka.DirectoryID `json:"directory_id"`
	LogEndOffset kafka.Offset      `json:"log_end_offset"` // -1 if the replica has not contacted the leader
	Lag          kafka.Offset      `json:"lag"`            // -1 if unknown
	LastFetchMs  int64             `json:"last_fetch_ms"`  // Unix milliseconds, or -1 for never
	CaughtUpMs   int64             `json:"last_caught_up_ms"`
	Address      string            `json:"address,omitempty"`
}

// Healthy returns an error if no controller is active or if any voter is lagging. Each lagging voter reduces the number of failures that the quorum
// tolerates.
func (s *QuorumStatus) Healthy(now time.Time) error {
	if s.Leader < 0 {
		return errors.New("no controller is active")
	}
	if behind := s.behind(now); len(behind) > 0 {
		return fmt.Errorf("%s; %d of %d controllers are up to date", describeLagging(behind), len(s.Voters)-len(behind), len(s.Voters))
	}
	return nil
}

// describeLagging states that the controllers with the given IDs are lagging or unreachable.
func describeLagging(ids []string) string {
	if len(ids) == 1 {
		return "controller " + ids[0] + " is lagging or unreachable"
	}
	return "controllers " + strings.Join(ids, ", ") + " are lagging or unreachable"
}

// behind returns the IDs of the voters that have not caught up with the active controller within staleAfter.
func (s *QuorumStatus) behind(now time.Time) []string {
	var ids []string
	for _, v := range s.Voters {
		if v.ID != s.Leader && (v.CaughtUpMs < 0 || now.Sub(time.UnixMilli(v.CaughtUpMs)) >= staleAfter) {
			ids = append(ids, fmt.Sprint(v.ID))
		}
	}
	return ids
}

// staleAfter is how long after it last caught up a voter counts as lagging. It spans many of the half-second replication intervals.
const staleAfter = 10 * time.Second

// stoppedAfter is how long after its last fetch an observer counts as stopped.
const stoppedAfter = 5 * time.Second

// Quorum returns the state of the quorum from the controllers at bootstrap, a comma-separated list of HOST:PORT.
func Quorum(ctx context.Context, bootstrap string, timeout time.Duration) (*QuorumStatus, error) {
	return Access{Brokers: strings.Split(bootstrap, ","), Timeout: timeout}.Quorum(ctx)
}

// Quorum is like the Quorum function, but supports TLS and SASL. a.Brokers are controller addresses unless a.ThroughBrokers is set.
func (a Access) Quorum(ctx context.Context) (*QuorumStatus, error) {
	if len(a.Brokers) == 0 || a.Brokers[0] == "" {
		return nil, advise(NameControllers, "no controllers specified")
	}
	resp, found, err := a.DescribeQuorum(ctx, !a.ThroughBrokers)
	if err != nil {
		return nil, err
	}
	addresses := addressesOf(found)
	if a.ThroughBrokers { // found lists brokers, not controllers
		addresses = map[kafka.NodeID]string{}
		for _, n := range resp.Nodes {
			if len(n.Listeners) > 0 {
				addresses[kafka.NodeID(n.NodeID)] = kafka.HostPort(n.Listeners[0].Host, n.Listeners[0].Port)
			}
		}
	}
	status := &QuorumStatus{ClusterID: found.ClusterID}
	resp.UnknownTags.Each(func(tag uint32, value []byte) {
		switch {
		case tag == protocol.TagQuorumChanges && len(value) == 1:
			changed := value[0] == 1
			status.Changed = &changed
		case tag == protocol.TagRegisteredControllers:
			for ; len(value) >= 4; value = value[4:] {
				status.Registered = append(status.Registered, kafka.NodeID(binary.BigEndian.Uint32(value)))
			}
		}
	})
	status.fill(&resp.Topics[0].Partitions[0], addresses, time.Now())
	return status, nil
}

// DescribeQuorum returns the DescribeQuorum response, which has exactly one partition, and the DescribeCluster response. bootstrap is a
// comma-separated list of HOST:PORT. The addresses are controllers if controllers is set, and otherwise brokers, which forward the request to the
// active controller. The first successful response is used.
func DescribeQuorum(ctx context.Context, bootstrap string, controllers bool, timeout time.Duration) (
	*kmsg.DescribeQuorumResponse, *kmsg.DescribeClusterResponse, error,
) {
	return Access{Brokers: strings.Split(bootstrap, ","), Timeout: timeout}.DescribeQuorum(ctx, controllers)
}

// DescribeQuorum is like the DescribeQuorum function, but supports TLS and SASL. a.Brokers are controller addresses if controllers is set.
func (a Access) DescribeQuorum(ctx context.Context, controllers bool) (
	*kmsg.DescribeQuorumResponse, *kmsg.DescribeClusterResponse, error,
) {
	got, err := a.describeQuorum(ctx, controllers)
	return got.quorum, got.cluster, err
}

func (a Access) describeQuorum(ctx context.Context, controllers bool) (describedQuorum, error) {
	got, failed := a.firstQuorum(ctx, a.Brokers, controllers)
	if failed == nil {
		return got, nil
	}
	if !controllers && errors.As(errors.Join(failed...), new(*NoController)) {
		if got, ok := a.quorumElsewhere(ctx); ok {
			return got, nil
		}
	}
	return got, a.noQuorum(ctx, controllers, failed)
}

// noQuorum explains why none of a.Brokers has described the quorum.
func (a Access) noQuorum(ctx context.Context, controllers bool, failed []error) error {
	addresses := a.Brokers
	all := reasons(addresses, failed)
	var none *NoController
	switch {
	case errors.Is(errors.Join(failed...), ErrOnZooKeeper):
		return ErrOnZooKeeper
	case !controllers && errors.As(errors.Join(failed...), &none):
		return none
	case !controllers && slices.ContainsFunc(failed, func(err error) bool { return errcode.CodeOf(err) == errcode.ClusterAuthorizationFailed }):
		return &brokerError{kerr.ClusterAuthorizationFailed, "describing the quorum requires the DESCRIBE permission on the cluster", errors.Join(failed...)}
	case !controllers:
		return unreachableError(addresses, failed)
	case errors.As(errors.Join(failed...), &none):
		return fmt.Errorf("no controller is active: %s. A majority of the controllers must be running and have free disk space: "+
			"start the controllers that are down. Brokers that were already serving clients continue to do so",
			reasons(addresses, a.withCauses(ctx, failed)))
	case slices.ContainsFunc(failed, isAuthenticationError):
		return fmt.Errorf("authentication with the controllers failed at %s: check the username, password and SASL mechanism", all)
	}
	return advise(ShowHealth, "no controller is reachable at %s: %w and that a majority of the controllers is running; brokers keep serving clients without them",
		all, advise(CorrectControllers, "check the addresses"))
}

// ErrOnZooKeeper is returned for quorum requests to brokers in ZooKeeper mode.
var ErrOnZooKeeper = advise(ConfigureControllers, "the brokers run in ZooKeeper mode and do not know the controllers")

// withoutQuorum reports whether a broker responds but does not serve DescribeQuorum.
func withoutQuorum(ctx context.Context, address string, more ...kgo.Opt) bool {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = clientID, "1" // without these, the response lists no APIs
	served, err := sendRequest[*kmsg.ApiVersionsResponse](ctx, address, responseTimeout, req, more...)
	return err == nil && len(served.ApiKeys) > 0 &&
		!slices.ContainsFunc(served.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == int16(kmsg.DescribeQuorum) })
}

// NoController is the error returned if a node responds but no controller is active.
type NoController struct {
	// Said is the node's explanation. It may be empty.
	Said string
	// Isolated and Connected are set if only the broker at Isolated reaches no controller, and the one at Connected does.
	Isolated, Connected string
}

func (e *NoController) Error() string {
	if e.Connected != "" {
		return fmt.Sprintf("the broker at %s cannot reach the active controller, but the broker at %s can: connect to that broker instead", e.Isolated, e.Connected)
	}
	text := "no controller is active"
	if e.Said != "" {
		text += " (" + e.Said + ")"
	}
	return text + ", and this operation requires one; brokers keep serving clients"
}

// Advice suggests checking the controllers directly, or using another broker.
func (e *NoController) Advice() Advice {
	if e.Connected != "" {
		return Advice{Step: NameBrokers}
	}
	return Advice{Step: ShowControllers}
}

// quorumFrom describes the quorum through the broker at address. If controllers is set, address is a controller, and quorumFrom looks up the active
// controller there and queries it.
func quorumFrom(ctx context.Context, address string, controllers bool, timeout time.Duration, more ...kgo.Opt) (
	*kmsg.DescribeQuorumResponse, *kmsg.DescribeClusterResponse, error,
) {
	cluster := kmsg.NewPtrDescribeClusterRequest()
	if controllers {
		cluster.EndpointType = 2
	}
	found, err := sendRequest[*kmsg.DescribeClusterResponse](ctx, address, timeout, cluster, more...)
	if err != nil {
		return nil, nil, err
	}
	if err := errcode.Code(found.ErrorCode).Err(); err != nil {
		return nil, nil, fmt.Errorf("describe the cluster: %w", err)
	}
	if controllers {
		active, ok := addressesOf(found)[kafka.NodeID(found.ControllerID)]
		if !ok {
			return nil, nil, &NoController{}
		}
		address = active
	}
	req := kmsg.NewPtrDescribeQuorumRequest()
	topic := kmsg.NewDescribeQuorumRequestTopic()
	topic.Topic = kafka.MetadataTopic
	topic.Partitions = append(topic.Partitions, kmsg.NewDescribeQuorumRequestTopicPartition())
	req.Topics = append(req.Topics, topic)
	protocol.QueryOwnRequests(&req.UnknownTags)
	resp, err := sendRequest[*kmsg.DescribeQuorumResponse](ctx, address, timeout, req, more...)
	if err == nil {
		err = checkQuorum(resp)
	}
	if err != nil && ctx.Err() == nil {
		err = notActive(resp, err, controllers, address)
		if !controllers && withoutQuorum(ctx, address, more...) {
			err = ErrOnZooKeeper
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
		return &NoController{}
	case controllers && code == errcode.UnknownServerError:
		return &NoController{Said: fmt.Sprintf("it reports the controller at %s as active, but the request to that controller failed: %s", address, reason(err))}
	case !controllers && code == errcode.RequestTimedOut && resp.ErrorMessage != nil:
		_, cause, _ := strings.Cut(*resp.ErrorMessage, "no controller is active: ")
		return &NoController{Said: cause}
	case !controllers && (timedOut(err) || code == errcode.RequestTimedOut):
		return &NoController{}
	}
	return err
}

func addressesOf(found *kmsg.DescribeClusterResponse) map[kafka.NodeID]string {
	out := map[kafka.NodeID]string{}
	for _, b := range found.Brokers {
		out[kafka.NodeID(b.NodeID)] = kafka.HostPort(b.Host, uint16(b.Port))
	}
	return out
}

func checkQuorum(resp *kmsg.DescribeQuorumResponse) error {
	if err := errcode.Code(resp.ErrorCode).Err(); err != nil {
		return err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return errors.New("the response does not describe the metadata log")
	}
	return errcode.Code(resp.Topics[0].Partitions[0].ErrorCode).Err()
}

// fill sets the status from a response that was received at now. It converts timestamps from the active controller's clock to the local clock, using
// the leader's own caught-up time as the reference.
func (status *QuorumStatus) fill(p *kmsg.DescribeQuorumResponseTopicPartition, addresses map[kafka.NodeID]string, now time.Time) {
	status.Leader, status.Epoch, status.HighWatermark = kafka.NodeID(p.LeaderID), kafka.LeaderEpoch(p.LeaderEpoch), kafka.Offset(p.HighWatermark)
	ahead := int64(0)
	for _, v := range p.CurrentVoters {
		if v.ReplicaID == p.LeaderID && v.LastCaughtUpTimestamp > 0 {
			ahead = now.UnixMilli() - v.LastCaughtUpTimestamp
		}
	}
	here := func(ms int64) int64 {
		if ms < 0 {
			return ms // never
		}
		return ms + ahead
	}
	replicas := func(states []kmsg.DescribeQuorumResponseTopicPartitionReplicaState) []QuorumReplica {
		out := make([]QuorumReplica, 0, len(states))
		for _, s := range states {
			r := QuorumReplica{
				ID: kafka.NodeID(s.ReplicaID), DirectoryID: s.ReplicaDirectoryID, LogEndOffset: kafka.Offset(s.LogEndOffset),
				Lag: -1, LastFetchMs: here(s.LastFetchTimestamp), CaughtUpMs: here(s.LastCaughtUpTimestamp),
				Address: addresses[kafka.NodeID(s.ReplicaID)],
			}
			if r.LogEndOffset >= 0 {
				r.Lag = max(0, status.HighWatermark-r.LogEndOffset)
			}
			out = append(out, r)
		}
		return out
	}
	status.Voters, status.Observers = replicas(p.CurrentVoters), replicas(p.Observers)
}
