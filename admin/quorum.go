package admin

import (
	"context"
	"encoding/binary"
	stderrors "errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol"
	"kvorum/protocol/errors"
)

// QuorumStatus is the state of the metadata quorum, as its active controller
// tells it.
type QuorumStatus struct {
	ClusterID     string            `json:"cluster_id"`
	Leader        kafka.NodeID      `json:"leader"`
	Epoch         kafka.LeaderEpoch `json:"epoch"`
	HighWatermark kafka.Offset      `json:"high_watermark"`
	Voters        []QuorumReplica   `json:"voters"`
	Observers     []QuorumReplica   `json:"observers"`
	// Changed is true when controllers have been added or removed: those of releases that cannot
	// follow do not start since. It is nil where the controllers are Apache's, or older.
	Changed *bool `json:"changed,omitempty"`
	// Registered are the controllers that can be unregistered, as kvorum's controllers tell from
	// metadata.version 4.4-IV2 on. Those that have no vote and do not run have left.
	Registered []kafka.NodeID `json:"registered,omitempty"`
}

// Left are the controllers that are registered still, and neither have a vote nor run.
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

// follows reports whether a node without a vote runs.
func (s *QuorumStatus) follows(id kafka.NodeID, now time.Time) bool {
	at := s.observer(id)
	return at >= 0 && now.Sub(time.UnixMilli(s.Observers[at].LastFetchMs)) < stoppedAfter
}

// QuorumReplica is one copy of the metadata log.
type QuorumReplica struct {
	ID           kafka.NodeID      `json:"id"`
	DirectoryID  kafka.DirectoryID `json:"directory_id"`
	LogEndOffset kafka.Offset      `json:"log_end_offset"` // -1 if the leader has not heard of it
	Lag          kafka.Offset      `json:"lag"`            // -1 if it is not known
	LastFetchMs  int64             `json:"last_fetch_ms"`  // milliseconds since 1970, -1 for never
	CaughtUpMs   int64             `json:"last_caught_up_ms"`
	Address      string            `json:"address,omitempty"`
}

// Healthy says what is wrong with the quorum, nil if nothing is: without a
// majority of voters that follow closely the next failure stops the cluster.
func (s *QuorumStatus) Healthy(now time.Time) error {
	if s.Leader < 0 {
		return stderrors.New("no controller is active")
	}
	if behind := s.behind(now); len(behind) > 0 {
		return fmt.Errorf("%d of %d controllers are current; behind or gone: %s", len(s.Voters)-len(behind), len(s.Voters), strings.Join(behind, ", "))
	}
	return nil
}

// behind are the ids of the controllers that do not follow the active one closely.
func (s *QuorumStatus) behind(now time.Time) []string {
	var ids []string
	for _, v := range s.Voters {
		if v.ID != s.Leader && (v.CaughtUpMs < 0 || now.Sub(time.UnixMilli(v.CaughtUpMs)) >= staleAfter) {
			ids = append(ids, fmt.Sprint(v.ID))
		}
	}
	return ids
}

// staleAfter is how long a controller may not have been seen at the end of the
// log: several of its half-second exchanges.
const staleAfter = 10 * time.Second

// stoppedAfter is how long a node without a vote has not fetched when it counts as stopped.
const stoppedAfter = 5 * time.Second

// Quorum asks the controllers at bootstrap (HOST:PORT, separated by commas) for
// the state of the quorum.
func Quorum(ctx context.Context, bootstrap string, timeout time.Duration) (*QuorumStatus, error) {
	return Access{Brokers: strings.Split(bootstrap, ","), Timeout: timeout}.Quorum(ctx)
}

// Quorum is the function of that name, for controllers that want TLS or a login, too: they stand
// in the place of the brokers.
func (a Access) Quorum(ctx context.Context) (*QuorumStatus, error) {
	if len(a.Brokers) == 0 || a.Brokers[0] == "" {
		return nil, advise(NameControllers, "no controllers are named")
	}
	resp, found, err := a.DescribeQuorum(ctx, !a.ThroughBrokers)
	if err != nil {
		return nil, err
	}
	addresses := addressesOf(found)
	if a.ThroughBrokers { // found has the brokers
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

// DescribeQuorum asks for the state of the quorum, of which the answer describes
// one partition, and for the cluster. bootstrap (HOST:PORT, separated by commas)
// names controllers, or else brokers, which ask the active controller by
// themselves; whoever has an answer first is heard.
func DescribeQuorum(ctx context.Context, bootstrap string, controllers bool, timeout time.Duration) (
	*kmsg.DescribeQuorumResponse, *kmsg.DescribeClusterResponse, error,
) {
	return Access{Brokers: strings.Split(bootstrap, ","), Timeout: timeout}.DescribeQuorum(ctx, controllers)
}

// DescribeQuorum is the function of that name, for nodes that want TLS or a login, too.
// Brokers are the controllers where those are asked.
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
	if !controllers && stderrors.As(stderrors.Join(failed...), new(*NoController)) {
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
	case stderrors.Is(stderrors.Join(failed...), ErrOnZooKeeper):
		return ErrOnZooKeeper
	case !controllers && stderrors.As(stderrors.Join(failed...), &none):
		return none
	case !controllers && slices.ContainsFunc(failed, func(err error) bool { return errors.CodeOf(err) == errors.ClusterAuthorizationFailed }):
		return &refusal{kerr.ClusterAuthorizationFailed, "the state of the quorum is for those who may DESCRIBE the cluster", stderrors.Join(failed...)}
	case !controllers:
		return unreached(addresses, failed)
	case stderrors.As(stderrors.Join(failed...), &none):
		return fmt.Errorf("no controller is active: %s. A majority of the controllers must be running and have free disk space: "+
			"start the controllers that are down. Brokers that were already serving clients continue to do so",
			reasons(addresses, a.withCauses(ctx, failed)))
	case slices.ContainsFunc(failed, refusedLogin):
		return fmt.Errorf("no controller lets this client in at %s: are the name, the password and the mechanism right?", all)
	}
	return advise(ShowHealth, "no controller answers at %s: are they running, and %w? "+
		"A majority has to run; brokers go on serving without them", all, advise(CorrectControllers, "are the addresses right"))
}

// ErrOnZooKeeper is why brokers in ZooKeeper mode say nothing of the quorum.
var ErrOnZooKeeper = advise(ConfigureControllers, "these brokers run in ZooKeeper mode and do not know the controllers")

// withoutQuorum reports whether a broker answers, and no question about the quorum.
func withoutQuorum(ctx context.Context, address string, more ...kgo.Opt) bool {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = clientID, "1" // who does not say it is told nothing
	served, err := ask[*kmsg.ApiVersionsResponse](ctx, address, patience, req, more...)
	return err == nil && len(served.ApiKeys) > 0 &&
		!slices.ContainsFunc(served.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == int16(kmsg.DescribeQuorum) })
}

// NoController says that who was asked answers, and that no controller is active.
type NoController struct {
	// Said is what the node said of it, which may be nothing.
	Said string
	// Isolated and Connected are set if only the broker at Isolated reaches no controller, and the one at Connected does.
	Isolated, Connected string
}

func (e *NoController) Error() string {
	if e.Connected != "" {
		return fmt.Sprintf("the broker at %s cannot reach the active controller, but the broker at %s can: connect to that one", e.Isolated, e.Connected)
	}
	text := "no controller is active"
	if e.Said != "" {
		text += " (" + e.Said + ")"
	}
	return text + ", and this needs one. Brokers go on serving"
}

// Advice is to ask the controllers themselves, or to use another broker.
func (e *NoController) Advice() Advice {
	if e.Connected != "" {
		return Advice{Step: NameBrokers}
	}
	return Advice{Step: ShowControllers}
}

// quorumFrom asks the broker at address; or the controller there who is active,
// and that one.
func quorumFrom(ctx context.Context, address string, controllers bool, timeout time.Duration, more ...kgo.Opt) (
	*kmsg.DescribeQuorumResponse, *kmsg.DescribeClusterResponse, error,
) {
	cluster := kmsg.NewPtrDescribeClusterRequest()
	if controllers {
		cluster.EndpointType = 2
	}
	found, err := ask[*kmsg.DescribeClusterResponse](ctx, address, timeout, cluster, more...)
	if err != nil {
		return nil, nil, err
	}
	if err := errors.Code(found.ErrorCode).Err(); err != nil {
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
	resp, err := ask[*kmsg.DescribeQuorumResponse](ctx, address, timeout, req, more...)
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
		return nil, nil, fmt.Errorf("describe the quorum: ask %s: %w", address, err)
	}
	return resp, found, nil
}

// notActive is a NoController where err comes of that: the node at address has just
// answered for itself, or was named as active by one that has.
func notActive(resp *kmsg.DescribeQuorumResponse, err error, controllers bool, address string) error {
	code := errors.CodeOf(err)
	switch {
	case code == errors.NotController, code == errors.NotLeaderOrFollower: // it was active, and has lost its majority
		return &NoController{}
	case controllers && code == errors.UnknownServerError:
		return &NoController{Said: fmt.Sprintf("it takes the one at %s for active: %s", address, reason(err))}
	case !controllers && code == errors.RequestTimedOut && resp.ErrorMessage != nil:
		_, said, _ := strings.Cut(*resp.ErrorMessage, "no controller is active: ")
		return &NoController{Said: said}
	case !controllers && (timedOut(err) || code == errors.RequestTimedOut):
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
	if err := errors.Code(resp.ErrorCode).Err(); err != nil {
		return err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return stderrors.New("the answer does not describe the metadata log")
	}
	return errors.Code(resp.Topics[0].Partitions[0].ErrorCode).Err()
}

// fill takes what came as an answer at now. Its times are by the clock of the active controller, which the
// time of that one's own copy tells: here they are by the clock of who asks.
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
