package syncer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/mirroring/source"
	"kvorum/broker/mirroring/syncer/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
	"kvorum/security/link"
)

const (
	// maxGroups, maxOffsets and maxMetadataBytes limit what one mirror reads from each cluster.
	maxGroups        = 10_000
	maxOffsets       = 1_000_000
	maxMetadataBytes = 64 << 20
	// maxLocalGroups replaces maxGroups at the destination, which also has the groups that the source no longer lists.
	maxLocalGroups = 10 * maxGroups
	// maxGroupIDBytes is the longest string that every version of the protocol can carry.
	maxGroupIDBytes  = math.MaxInt16
	groupsPerRequest = 250
	// maxUnstableAttempts limits the requests for a group whose transactional offset commit is pending.
	maxUnstableAttempts = 5

	// These are the first versions that accept several groups, and the last version that names topics.
	batchedFindCoordinator = 4
	batchedOffsetFetch     = 8
	namedOffsetFetch       = 9
)

var (
	errTooManyGroups  = fmt.Errorf("the group pattern selects more than %d groups; narrow it", maxGroups)
	errTooManyOffsets = fmt.Errorf("the groups have more than %d offsets or %d bytes of offset metadata; narrow the group pattern", maxOffsets, maxMetadataBytes)
)

// group is a group in one cluster.
type group struct {
	name string
	// coordinator is the zero value if it is unknown.
	coordinator               kafka.Endpoint
	listed, hasMembers, share bool
	// usesConfigs is true if the group is known to use a protocol to which group configs apply.
	usesConfigs bool
	// guessed is true if the group may not be meant for the mirror, so that the source's denial is not a failure.
	guessed bool
	offsets core.Offsets
	// drained lists the partitions in which a share group has a lag of 0.
	drained []kafka.TopicPartition
	// elsewhere is true if the group has offsets that are not retained, and unrelated is true if some of them are not in offsetReader.related either.
	elsewhere, unrelated bool
	// err is why the offsets are unknown or incomplete.
	err     error
	configs groupConfigs
}

func (g *group) presence() core.Presence {
	p := core.Presence{Listed: g.listed, Members: g.hasMembers, Mirrored: len(g.offsets) > 0, Elsewhere: g.elsewhere, Unrelated: g.unrelated}
	for _, o := range g.offsets {
		p.Consumed = p.Consumed || o.HasEpoch
	}
	return p
}

// hasState reports whether a source group has something to copy.
func (g *group) hasState() bool { return len(g.offsets)+len(g.configs.values) > 0 }

// awaitGroups is like listGroups, but retries while a coordinator is loading.
func (c *client) awaitGroups(ctx context.Context, budget time.Duration, brokers []kafka.Endpoint, selects func(string) bool) (groups []*group, err error) {
	retry(ctx, budget, func() bool {
		groups, err = c.listGroups(ctx, brokers, selects)
		return errcode.CodeOf(err) != errcode.CoordinatorLoadInProgress && errcode.CodeOf(err) != errcode.CoordinatorNotAvailable
	})
	return groups, err
}

// listGroups returns the selected groups, sorted by name. It never calls selects concurrently. If a broker fails, it returns the other brokers' groups
// along with the error.
func (c *client) listGroups(ctx context.Context, brokers []kafka.Endpoint, selects func(string) bool) ([]*group, error) {
	var mu sync.Mutex
	found := map[string]*group{}
	err := forEach(slices.Values(brokers), func(broker kafka.Endpoint) error {
		body, err := c.do(ctx, broker, kmsg.NewPtrListGroupsRequest())
		if err != nil {
			return err
		}
		resp := body.(*kmsg.ListGroupsResponse)
		mu.Lock()
		stateless, err := c.addListed(found, resp.Groups, broker, selects)
		mu.Unlock()
		if resp.ErrorCode != 0 {
			err = fmt.Errorf("broker %s: %w", broker, errcode.Code(resp.ErrorCode).Err())
		}
		return cmp.Or(err, c.describeStates(ctx, broker, stateless))
	})
	return slices.SortedFunc(maps.Values(found), func(a, b *group) int { return strings.Compare(a.name, b.name) }), err
}

// addListed adds a broker's selected groups to found, and returns the added groups whose state the broker has not reported.
func (c *client) addListed(
	found map[string]*group, listed []kmsg.ListGroupsResponseGroup, broker kafka.Endpoint, selects func(string) bool,
) (stateless []*group, _ error) {
	for _, g := range listed {
		if len(g.Group) > maxGroupIDBytes || found[g.Group] != nil || !selects(g.Group) {
			continue
		}
		if len(found) == c.groupLimit {
			return stateless, errTooManyGroups
		}
		share := g.ProtocolType == "share"
		found[g.Group] = &group{
			name: g.Group, coordinator: broker, listed: true, hasMembers: hasMembers(g.GroupState), share: share,
			usesConfigs: share || g.GroupType != "" && !strings.EqualFold(g.GroupType, "classic"),
		}
		if g.GroupState == "" {
			stateless = append(stateless, found[g.Group])
		}
	}
	return stateless, nil
}

func hasMembers(state string) bool {
	return state != "" && !strings.EqualFold(state, "Empty") && !strings.EqualFold(state, "Dead")
}

// describeStates finds out which groups have members. ListGroups includes the state only since Apache Kafka 2.6.
func (c *client) describeStates(ctx context.Context, broker kafka.Endpoint, groups []*group) error {
	for chunk := range slices.Chunk(groups, groupsPerRequest) {
		req, byName := kmsg.NewPtrDescribeGroupsRequest(), indexGroups(chunk)
		req.Groups = slices.Collect(maps.Keys(byName))
		body, err := c.do(ctx, broker, req)
		if errors.Is(err, link.ErrNoVersion) {
			return nil
		}
		if err != nil {
			return err
		}
		for _, described := range body.(*kmsg.DescribeGroupsResponse).Groups {
			if g := byName[described.Group]; g != nil {
				g.hasMembers = len(described.Members) > 0
			}
		}
	}
	return nil
}

func indexGroups(groups []*group) map[string]*group {
	byName := make(map[string]*group, len(groups))
	for _, g := range groups {
		byName[g.name] = g
	}
	return byName
}

// offsetReader reads the committed offsets of groups in one cluster.
type offsetReader struct {
	*client
	brokers []kafka.Endpoint
	// topics selects the offsets to retain.
	topics map[string]bool
	// related holds the topics that came from the mirror's source.
	related map[string]bool
	// requireStable makes a pending transactional commit an error. Without it, the result is the last offset that was committed before the transaction.
	requireStable bool
	// budget is how long read waits for coordinators.
	budget time.Duration

	offsets, metadataBytes atomic.Int64
}

// read sets the offsets or the error of each group. It retries while a coordinator is moving or loading.
func (r *offsetReader) read(ctx context.Context, groups []*group) {
	attempts := 0
	retry(ctx, r.budget, func() bool {
		attempts++
		r.findCoordinators(ctx, slices.DeleteFunc(slices.Clone(groups), func(g *group) bool { return g.coordinator.Known() }))
		type route struct {
			coordinator kafka.Endpoint
			share       bool
		}
		byCoordinator := map[route][]*group{}
		for _, g := range groups {
			if to := (route{g.coordinator, g.share}); g.coordinator.Known() {
				byCoordinator[to] = append(byCoordinator[to], g)
			}
		}
		var chunks [][]*group
		for _, coordinated := range byCoordinator {
			chunks = slices.AppendSeq(chunks, slices.Chunk(coordinated, groupsPerRequest))
		}
		_ = forEach(slices.Values(chunks), func(chunk []*group) error { // Each group holds its own error.
			if chunk[0].share {
				r.fetchShares(ctx, chunk)
			} else {
				r.fetch(ctx, chunk)
			}
			return nil
		})
		groups = slices.DeleteFunc(slices.Clone(groups), func(g *group) bool {
			switch errcode.CodeOf(g.err) {
			case errcode.NotCoordinator, errcode.CoordinatorNotAvailable, errcode.CoordinatorLoadInProgress:
				g.coordinator = kafka.Endpoint{}
				return false
			case errcode.UnstableOffsetCommit:
				return attempts >= maxUnstableAttempts
			}
			return true
		})
		return len(groups) == 0
	})
}

// inBatches calls exchange with all groups if the broker supports the given version of the request, and otherwise with one group at a time.
func inBatches(conn *link.Conn, req kmsg.Request, batched int16, groups []*group, exchange func([]*group) error) error {
	size := groupsPerRequest
	if version, _ := conn.HighestVersion(req); version < batched {
		size = 1
	}
	for chunk := range slices.Chunk(groups, size) {
		if err := exchange(chunk); err != nil {
			return err
		}
	}
	return nil
}

var errOmitted = errors.New("the broker's response omits the group")

func fail(groups []*group, err error) {
	for _, g := range groups {
		g.err = err
	}
}

func (r *offsetReader) findCoordinators(ctx context.Context, groups []*group) {
	if len(groups) == 0 {
		return
	}
	fail(groups, errOmitted)
	err := r.withAny(ctx, r.brokers, func(conn *link.Conn) error {
		req := kmsg.NewPtrFindCoordinatorRequest()
		return inBatches(conn, req, batchedFindCoordinator, groups, func(chunk []*group) error {
			byName := indexGroups(chunk)
			req.CoordinatorKey, req.CoordinatorKeys = chunk[0].name, slices.Collect(maps.Keys(byName))
			body, err := send(ctx, conn, req)
			if err != nil {
				return err
			}
			resp := body.(*kmsg.FindCoordinatorResponse)
			if resp.Version < batchedFindCoordinator {
				resp.Coordinators = []kmsg.FindCoordinatorResponseCoordinator{{Key: chunk[0].name, Host: resp.Host, Port: resp.Port, ErrorCode: resp.ErrorCode}}
			}
			for _, c := range resp.Coordinators {
				if g := byName[c.Key]; g != nil && c.ErrorCode != 0 {
					g.err = errcode.Code(c.ErrorCode).Err()
				} else if g != nil {
					g.coordinator = kafka.Endpoint{Host: c.Host, Port: uint16(c.Port)}
				}
			}
			return nil
		})
	})
	if err != nil {
		fail(groups, err)
	}
}

// fetch reads the offsets of groups that have the same coordinator.
func (r *offsetReader) fetch(ctx context.Context, groups []*group) {
	fail(groups, errOmitted)
	err := r.with(ctx, groups[0].coordinator, func(conn *link.Conn) error {
		req := kmsg.NewPtrOffsetFetchRequest()
		req.RequireStable = r.requireStable
		return inBatches(conn, req, batchedOffsetFetch, groups, func(chunk []*group) error {
			req.Group, req.Groups = chunk[0].name, nil
			for _, g := range chunk {
				one := kmsg.NewOffsetFetchRequestGroup()
				one.Group = g.name
				req.Groups = append(req.Groups, one)
			}
			body, err := send(ctx, conn, source.Limit(req, namedOffsetFetch))
			if err != nil {
				return err
			}
			byName := indexGroups(chunk)
			for _, fetched := range fetchedGroups(body.(*kmsg.OffsetFetchResponse), chunk[0].name) {
				if g := byName[fetched.Group]; g != nil {
					r.store(g, fetched)
				}
			}
			return nil
		})
	})
	if err != nil {
		fail(groups, err)
	}
}

// fetchedGroups converts the versions of the response that describe only the named group.
func fetchedGroups(resp *kmsg.OffsetFetchResponse, name string) []kmsg.OffsetFetchResponseGroup {
	if resp.Version >= batchedOffsetFetch {
		return resp.Groups
	}
	g := kmsg.OffsetFetchResponseGroup{Group: name, ErrorCode: resp.ErrorCode}
	for _, t := range resp.Topics {
		topic := kmsg.OffsetFetchResponseGroupTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, kmsg.OffsetFetchResponseGroupTopicPartition(p))
		}
		g.Topics = append(g.Topics, topic)
	}
	return []kmsg.OffsetFetchResponseGroup{g}
}

func (r *offsetReader) store(g *group, fetched kmsg.OffsetFetchResponseGroup) {
	r.count(g.offsets, -1)
	g.offsets, g.err = core.Offsets{}, nil
	if code := errcode.Code(fetched.ErrorCode); code != errcode.GroupIDNotFound {
		g.err = code.Err()
	}
	for _, t := range fetched.Topics {
		for _, p := range t.Partitions {
			switch {
			case !r.topics[t.Topic]:
				g.elsewhere, g.unrelated = true, g.unrelated || !r.related[t.Topic]
			case p.ErrorCode != 0:
				g.err = cmp.Or(g.err, errcode.Code(p.ErrorCode).Err())
			case (p.Offset >= 0 || g.share) && p.Partition >= 0:
				offset := core.Offset{Offset: kafka.Offset(p.Offset), HasEpoch: p.LeaderEpoch >= 0}
				if p.Metadata != nil {
					offset.Metadata = *p.Metadata
				}
				g.offsets[partition(t.Topic, p.Partition)] = offset
			}
		}
	}
	if !r.count(g.offsets, 1) {
		r.count(g.offsets, -1)
		g.offsets, g.err = nil, errTooManyOffsets
	}
}

// count adds offsets to the totals, or subtracts them if sign is -1. It reports whether the totals are within their limits.
func (r *offsetReader) count(offsets core.Offsets, sign int64) bool {
	var size int64
	for _, o := range offsets {
		size += int64(len(o.Metadata))
	}
	number, size := r.offsets.Add(sign*int64(len(offsets))), r.metadataBytes.Add(sign*size)
	return number <= maxOffsets && size <= maxMetadataBytes
}
