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
	"kvorum/admin/mirrors"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/mirrorstate"
	"kvorum/protocol/mirror"
)

// The errors of a reversal that an operator resolves in a specific way.
var (
	ErrNameInUse         = errors.New("the name is in use")
	ErrPrimaryUnreadable = errors.New("the old source's brokers cannot read this cluster")
	ErrReadDenied        = errors.New("the comparison requires READ on the topic in both clusters")
	// ErrStandbyReadOnly means that a reversal has failed between the adoption and the end of the promotion.
	ErrStandbyReadOnly = errors.New("the topics are read-only on the old source")
)

// Reversal specifies how the source of a mirror becomes a mirror of the destination.
type Reversal struct {
	// Primary has the mirror named Mirror. Standby is that mirror's source, and gets the reverse mirror named Name.
	Primary, Standby *admin.Cluster
	Mirror, Name     string
	// Topics is empty to reverse the whole mirror.
	Topics []string
	// Addresses and Credentials are what the standby's brokers use to connect to the primary. Addresses defaults to the primary's advertised addresses.
	Addresses         []string
	Credentials       mirror.Credentials
	AllowActiveGroups bool
	// RecopyUnreadable copies a partition again if it needs a comparison that the caller's ACLs do not allow.
	RecopyUnreadable bool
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
	// Reopen is true if the standby has a finished mirror with that name, which continues for the selected topics.
	Reopen bool `json:"reopen,omitempty"`
	// Adopt lists the standby's topics that become read-only.
	Adopt []string `json:"adopt"`
	// Promote lists the primary's topics that are still being mirrored. If there are any, the reversal is a planned swap.
	Promote []string `json:"promote"`
	Readiness
	// Denied lists the topics whose ACL from a promotion is deleted on the standby, because it would block the producers after a swap back.
	Denied []string `json:"denied_topics"`
	// Diverged lists the records that only the standby has. Until the reverse mirror starts, it is derived from the stop points.
	Diverged []Range `json:"diverged"`
	// Recopied lists the standby's logs that are set aside as a whole and copied again.
	Recopied []Range `json:"recopied"`
	// Retained lists the offsets that the primary has deleted and that remain on the standby, where consumers can read them after a swap back.
	Retained []Range `json:"retained,omitempty"`
	// Unchecked lists the topics whose configs the standby does not disclose, so that the plan misses compaction that was enabled there later.
	Unchecked []string `json:"unchecked_topics,omitempty"`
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
	// only becomes the reverse mirror's Only if join is set.
	only []string
	join bool
	// resumed lists the topics to resume. paused is true if the reverse mirror is paused as a whole.
	resumed []string
	paused  bool
	// differences has the partitions whose logs differ from the primary below the stop point.
	differences map[kafka.TopicPartition]string
}

// Plan checks a reversal. It changes neither cluster, except that the check of a planned swap copies the group offsets.
func (r *Reversal) Plan(ctx context.Context) (*ReversePlan, error) {
	m, err := mirrors.Get(ctx, r.Primary, r.Mirror)
	if err != nil {
		return nil, err
	}
	if err := m.Restrict(r.Topics); err != nil {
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
	plan, err := planReversal(r.Name, m, len(r.Topics) > 0, atStandby.Mirrors, primary, standby)
	if err != nil {
		return nil, err
	}
	if len(r.Addresses) > 0 {
		plan.settings.Source = r.Addresses
	}
	if plan.Create || plan.Reopen {
		if err := r.preflight(ctx, plan); err != nil {
			return nil, err
		}
	}
	if plan.Denied, err = deniedTopics(ctx, r.Standby, mirrors.Names(m.TopicStatuses)); err != nil && !errors.Is(err, kerr.SecurityDisabled) {
		return nil, fmt.Errorf("the old source: %w", err)
	}
	if err := r.planLogs(ctx, plan, m); err != nil {
		return nil, err
	}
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
	return Promotion{Mirror: r.Mirror, Topics: r.Topics, AllowActiveGroups: r.AllowActiveGroups, Timeout: r.Timeout, Progress: r.Progress}
}

// planReversal decides the steps. atStandby lists the standby's mirrors. If partial is set, m has only the topics that the operator has selected.
func planReversal(name string, m *mirrors.Mirror, partial bool, atStandby []mirrors.Mirror, primary, standby kadm.Metadata) (*ReversePlan, error) {
	reverse, err := findReverse(name, m, atStandby, primary, standby)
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
	if reverse, err = plan.scope(m, reverse, partial); err != nil {
		return nil, err
	}
	if plan.StandbyOnly, plan.Conflicting = []string{}, []string{}; !partial {
		plan.StandbyOnly, plan.Conflicting = leftOut(m, reverse, primary.Topics, standby.Topics)
	}
	plan.unfetched = kadm.TopicDetails{}
	for _, t := range m.TopicStatuses {
		if !standby.Topics.Has(t.Name) {
			continue // The reverse mirror creates a missing topic.
		}
		if err := plan.addTopic(t, reverse.Topic(t.Name), primary.Topics, standby.Topics[t.Name]); err != nil {
			return nil, err
		}
	}
	return plan, nil
}

// scope decides whether the standby's mirror, which may be nil, is replaced or extended, and which topics it selects. It returns the mirror that the
// adoption will find.
func (p *ReversePlan) scope(m, reverse *mirrors.Mirror, partial bool) (*mirrors.Mirror, error) {
	others := reverse != nil && slices.ContainsFunc(reverse.TopicStatuses, func(t mirrors.Topic) bool { return m.Topic(t.Name) == nil })
	partial = partial || len(m.Only) > 0 && others
	if p.Replace = reverse != nil && finished(reverse) && (!partial || reverse.Unstarted); p.Replace || reverse == nil {
		p.Create, reverse = true, &mirrors.Mirror{Mirror: mirror.Mirror{Unstarted: true}}
	}
	if partial && reverse.Paused && !reverse.Ended && (others || !reverse.Unstarted) {
		return nil, fmt.Errorf("mirror %s on the old source is paused: repeat its unfinished reversal with the same topics, or resume it", p.ReverseMirror)
	}
	p.Reopen, p.unstarted, p.paused = reverse.Ended, reverse.Unstarted, reverse.Paused
	if partial && (p.unstarted || p.Reopen || len(reverse.Only) > 0) {
		p.only = slices.Concat(reverse.Only, mirrors.Names(m.TopicStatuses))
	}
	p.join = partial || p.Reopen || len(reverse.Only) > 0
	return reverse, nil
}

// addTopic plans a topic that the standby has. reversed is the topic in the reverse mirror, or nil.
func (p *ReversePlan) addTopic(t mirrors.Topic, reversed *mirrors.Topic, primary kadm.TopicDetails, there kadm.TopicDetail) error {
	here, adopted := primary[t.Name], reversed != nil && reversed.Phase == mirror.Mirroring
	if p.resumed = append(p.resumed, t.Name); !adopted || p.unstarted || reversed.Unstarted {
		p.unfetched[t.Name] = there
	}
	switch {
	case adopted:
		p.Diverged = append(p.Diverged, Diverged([]mirrors.Topic{*reversed})...)
		return nil
	case reversed != nil && reversed.Phase == mirror.Sealing:
		return fmt.Errorf("topic %s is being sealed on the old source: complete its promotion or failover first", t.Name)
	case !primary.Has(t.Name):
		return fmt.Errorf("cannot describe topic %s on this cluster: the principal needs DESCRIBE on it", t.Name)
	case len(there.Partitions) > len(here.Partitions):
		return fmt.Errorf("topic %s has %d partitions on the old source and %d here: add the missing partitions here first",
			t.Name, len(there.Partitions), len(here.Partitions))
	}
	p.Adopt, p.join = append(p.Adopt, t.Name), p.join || !p.unstarted || t.Round > 0
	p.sources = append(p.sources, mirror.SourceTopic{Name: t.Name, ID: kafka.TopicID(here.ID), Partitions: len(here.Partitions), Round: t.Round + 1})
	return nil
}

// leftOut returns the standby's topics that the pattern selects and neither mirror has, divided by whether the primary has their names.
func leftOut(m, reverse *mirrors.Mirror, primary, standby kadm.TopicDetails) (standbyOnly, conflicting []string) {
	standbyOnly, conflicting = []string{}, []string{}
	selects := mirrorstate.Selector(m.Topics, m.ExcludeTopics)
	for _, t := range standby.Sorted() {
		switch {
		case t.IsInternal || !selects(t.Topic) || m.Topic(t.Topic) != nil || reverse.Topic(t.Topic) != nil:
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
