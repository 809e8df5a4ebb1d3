package cutover

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/offsets"
	"kvorum/admin/mirrors"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/mirrorstate"
	"kvorum/protocol/mirror"
)

// The errors of a reversal that an operator resolves in a specific way.
var (
	ErrNameInUse         = errors.New("the name is in use")
	ErrPrimaryUnreadable = errors.New("the old source's brokers cannot read this cluster")
	// ErrStandbyReadOnly means that a reversal has failed between the adoption and the end of the promotion.
	ErrStandbyReadOnly = errors.New("the topics are read-only on the old source")
)

// Reversal specifies how the source of a mirror becomes a mirror of the destination.
type Reversal struct {
	// Primary has the mirror named Mirror. Standby is that mirror's source, and gets the reverse mirror named Name.
	Primary, Standby *admin.Cluster
	Mirror, Name     string
	// Addresses and Credentials are what the standby's brokers use to connect to the primary. Addresses defaults to the primary's advertised addresses.
	Addresses         []string
	Credentials       mirror.Credentials
	AllowActiveGroups bool
	// Timeout limits each wait.
	Timeout  time.Duration
	Progress Progress
}

// ReversePlan lists the steps of a reversal that remain to be done.
type ReversePlan struct {
	Mirror        string `json:"mirror"`
	ReverseMirror string `json:"reverse_mirror"`
	// Replace is true if the standby has a finished mirror with the name of the reverse mirror, which is deleted.
	Replace bool `json:"replace"`
	Create  bool `json:"create"`
	// Adopt lists the standby's topics that become read-only.
	Adopt []string `json:"adopt"`
	// Promote lists the primary's topics that are still being mirrored. If there are any, the reversal is a planned swap.
	Promote []string `json:"promote"`
	Readiness
	// Denied lists the topics whose ACL from a promotion is deleted on the standby, because it would block the producers after a swap back.
	Denied []string `json:"denied_topics"`
	// Diverged lists the records that only the standby has. Until the reverse mirror starts, it is derived from the stop points.
	Diverged []Range `json:"diverged"`
	// StandbyOnly and Conflicting list the standby's topics that match the pattern and stay writable, because the mirror does not have them. The primary
	// has no topic with the name of the former, and an unrelated topic with the name of the latter.
	StandbyOnly []string `json:"old_source_only_topics"`
	Conflicting []string `json:"conflicting_topics"`

	settings   mirror.Settings
	primaryID  string
	reversalOf int64
	sources    []mirror.SourceTopic
	// unstarted is true if the reverse mirror has never run. unfetched holds the standby's topics to which it has appended nothing.
	unstarted bool
	unfetched kadm.TopicDetails
}

// Plan checks a reversal. It changes neither cluster, except that the check of a planned swap copies the group offsets.
func (r *Reversal) Plan(ctx context.Context) (*ReversePlan, error) {
	m, err := mirrors.Get(ctx, r.Primary, r.Mirror)
	if err != nil {
		return nil, err
	}
	atStandby, err := mirrors.Describe(ctx, r.Standby, "")
	switch {
	case errors.Is(err, errors.ErrUnsupported):
		return nil, fmt.Errorf("cannot reverse mirror %s, because its source runs Apache Kafka or an earlier release of kvorum", r.Mirror)
	case err != nil:
		return nil, fmt.Errorf("the old source: %w", err)
	}
	primary, err := conn.Of(r.Primary).Metadata(ctx)
	if err != nil {
		return nil, err
	}
	standby, err := conn.Of(r.Standby).Metadata(ctx)
	if err != nil {
		return nil, fmt.Errorf("the old source: %w", err)
	}
	plan, err := planReversal(r.Name, m, atStandby.Mirrors, primary, standby)
	if err != nil {
		return nil, err
	}
	if len(r.Addresses) > 0 {
		plan.settings.Source = r.Addresses
	}
	if plan.Create {
		if err := r.preflight(ctx, plan); err != nil {
			return nil, err
		}
	}
	if plan.Denied, err = deniedTopics(ctx, r.Standby, mirrors.Names(m.TopicStatuses)); err != nil && !errors.Is(err, kerr.SecurityDisabled) {
		return nil, fmt.Errorf("the old source: %w", err)
	}
	beyond, err := r.beyondStops(ctx, plan, m)
	if err != nil {
		return nil, err
	}
	plan.Diverged = append(plan.Diverged, beyond...)
	readiness, err := Check(ctx, r.Primary, r.promotion())
	if err != nil {
		return nil, err
	}
	// Writes end when the standby becomes read-only, and the lag ends soon afterward. Any other blocker could leave both clusters read-only for long.
	plan.Readiness = *readiness
	plan.Blockers = slices.DeleteFunc(plan.Blockers, func(b Blocker) bool {
		return b.Kind == BlockedByWrites || b.Kind == BlockedByLag || b.Kind == BlockedByGroupOffsets
	})
	return plan, nil
}

func (r *Reversal) promotion() Promotion {
	return Promotion{Mirror: r.Mirror, AllowActiveGroups: r.AllowActiveGroups, Timeout: r.Timeout, Progress: r.Progress}
}

// planReversal decides the steps. atStandby lists the standby's mirrors.
func planReversal(name string, m *mirrors.Mirror, atStandby []mirrors.Mirror, primary, standby kadm.Metadata) (*ReversePlan, error) {
	reverse, err := findReverse(name, m, atStandby, primary.Cluster)
	if err != nil {
		return nil, err
	}
	plan := &ReversePlan{
		Mirror: m.Name, ReverseMirror: name, Create: reverse == nil, Adopt: []string{}, Diverged: []Range{},
		Promote: mirrors.Names(inPhase(m.TopicStatuses, mirror.Mirroring)), settings: m.Settings, primaryID: primary.Cluster, reversalOf: m.CreatedMs,
	}
	plan.settings.Source, plan.settings.ReplicationFactor = nil, 0 // The standby may have fewer brokers.
	for _, b := range primary.Brokers[:min(len(primary.Brokers), conn.NodeConcurrency)] {
		plan.settings.Source = append(plan.settings.Source, kafka.HostPort(b.Host, uint16(b.Port)))
	}
	switch {
	case reverse == nil:
	case finished(reverse):
		plan.Replace, plan.Create, reverse = true, true, nil
	case len(inPhase(reverse.TopicStatuses, mirror.Mirroring)) < len(reverse.TopicStatuses):
		return nil, fmt.Errorf("mirror %s on the old source is partly promoted: complete its promotion or failover first", name)
	default:
		plan.Diverged = Diverged(reverse.TopicStatuses)
	}
	plan.unstarted, plan.unfetched = reverse == nil || reverse.Unstarted, kadm.TopicDetails{}
	plan.StandbyOnly, plan.Conflicting = leftOut(m, reverse, primary.Topics, standby.Topics)
	for _, t := range m.TopicStatuses {
		here, there := primary.Topics[t.Name], standby.Topics[t.Name]
		adopted := reverse != nil && reverse.Topic(t.Name) != nil
		if standby.Topics.Has(t.Name) && (plan.unstarted || !adopted) {
			plan.unfetched[t.Name] = there
		}
		switch {
		case !standby.Topics.Has(t.Name) || adopted:
			continue // The reverse mirror creates a missing topic.
		case !primary.Topics.Has(t.Name):
			return nil, fmt.Errorf("cannot describe topic %s on this cluster: the principal needs DESCRIBE on it", t.Name)
		case len(there.Partitions) > len(here.Partitions):
			return nil, fmt.Errorf("topic %s has %d partitions on the old source and %d here: add the missing partitions here first",
				t.Name, len(there.Partitions), len(here.Partitions))
		}
		plan.Adopt = append(plan.Adopt, t.Name)
		plan.sources = append(plan.sources, mirror.SourceTopic{Name: t.Name, ID: kafka.TopicID(here.ID), Partitions: len(here.Partitions)})
	}
	return plan, nil
}

// leftOut returns the standby's topics that the pattern selects and neither mirror has, divided by whether the primary has their names.
func leftOut(m, reverse *mirrors.Mirror, primary, standby kadm.TopicDetails) (standbyOnly, conflicting []string) {
	standbyOnly, conflicting = []string{}, []string{}
	selects := mirrorstate.Selector(m.Topics, m.ExcludeTopics)
	for _, t := range standby.Sorted() {
		switch {
		case t.IsInternal || !selects(t.Topic) || m.Topic(t.Topic) != nil || reverse != nil && reverse.Topic(t.Topic) != nil:
		case primary.Has(t.Topic):
			conflicting = append(conflicting, t.Topic)
		default:
			standbyOnly = append(standbyOnly, t.Topic)
		}
	}
	return standbyOnly, conflicting
}

// preflight checks that the standby's brokers can read the primary, before any topic becomes read-only.
func (r *Reversal) preflight(ctx context.Context, plan *ReversePlan) error {
	found, err := mirrors.Preflight(ctx, r.Standby, r.Name, plan.settings, r.Credentials)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrPrimaryUnreadable, err)
	}
	if found.SourceClusterID != plan.primaryID {
		return fmt.Errorf("%w: it reaches cluster %s instead of %s", ErrPrimaryUnreadable, found.SourceClusterID, plan.primaryID)
	}
	for _, f := range found.Findings {
		if f.Kind == mirror.MissingPermission {
			return fmt.Errorf("%w: %s", ErrPrimaryUnreadable, strings.TrimSuffix(f.Message, "."))
		}
	}
	return nil
}

// beyondStops returns the standby's own records beyond the stop points of m. The leaders cannot be relied on to find them, because they can compare only
// the offsets that the primary has not deleted yet.
func (r *Reversal) beyondStops(ctx context.Context, plan *ReversePlan, m *mirrors.Mirror) (ranges []Range, _ error) {
	if len(plan.unfetched) == 0 {
		return nil, nil
	}
	names := plan.unfetched.Names()
	bounds, err := offsets.ListBounds(ctx, conn.Of(r.Standby), false, names...)
	if err != nil {
		return nil, fmt.Errorf("the old source: %w", err)
	}
	for _, name := range names {
		t := m.Topic(name)
		if t == nil {
			return nil, fmt.Errorf("topic %s was deleted on this cluster while the command ran", name)
		}
		for _, p := range t.Partitions {
			end, exists := bounds.End.Lookup(name, int32(p.Partition))
			if !exists || p.Stop == nil && t.Phase != mirror.Promoted {
				continue
			}
			// A partition that was added after the promotion shares no record with the primary, and neither does a recreated topic.
			start := kafka.Offset(bounds.Start[name][int32(p.Partition)].Offset)
			if p.Stop != nil && (t.SourceID.IsZero() || t.SourceID == kafka.TopicID(plan.unfetched[name].ID)) {
				start = max(start, p.Stop.EndOffset)
			}
			if start < kafka.Offset(end.Offset) {
				// The adoption has removed all earlier truncations, so epoch 0 makes the controller store only the first one.
				ranges = append(ranges, Range{name, p.Partition, start, kafka.Offset(end.Offset), new(kafka.LeaderEpoch(0))})
			}
		}
	}
	return ranges, nil
}
