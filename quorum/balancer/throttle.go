package balancer

import (
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/metadatalog/balancerstate"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/statetable"
)

// The balancer's throttles are a function of its moves in progress. Its values are marked (see package balancerstate), so it adds and removes only its
// own list entries, and leaves any other rate as it is.

const (
	// maxListBytes is below the 32,767 bytes that a config value can have.
	maxListBytes = 32_000
	// throttleGoal is the goal in the author record of a change that only adjusts throttles.
	throttleGoal = "throttle"
)

var rateConfigs = [...]string{balancerstate.LeaderRate, balancerstate.FollowerRate}

// rates holds a broker's values for rateConfigs, in bytes per second. 0 means no throttle.
type rates [len(rateConfigs)]int64

// throttleChanges returns the records that bring the throttles of a move's topic and brokers in line with moves. fits is false if a list would be too long.
func (b *Balancer) throttleChanges(moves []move, m *balancerstate.Move) (records []record.Message, fits bool) {
	records, fits = b.listChanges(moves, m.Topic)
	wanted := b.wantedRates(moves)
	for _, id := range slices.Concat(m.From, m.Added()) {
		records = append(records, b.rateChanges(id, wanted[id])...)
	}
	return records, fits
}

// syncThrottles applies a changed rate, and repairs the throttles after a client has changed them. Tools remove all throttles when a reassignment of
// their own ends, and restore values that they have saved earlier.
func (b *Balancer) syncThrottles() {
	moves := b.stored.moves.Entries
	for len(b.staleTopics) > 0 && b.mayWrite() {
		records, _ := b.listChanges(moves, b.staleTopics[0])
		if b.staleTopics = b.staleTopics[1:]; len(records) == 0 {
			b.writes++
		} else {
			b.write(throttleGoal, kmsg.IncrementalAlterConfigs, records)
		}
	}
	// A controller that has inherited moves does not know their produce rates before its first report.
	if !b.staleRates || len(moves) > 0 && b.loads == nil || !b.mayWrite() {
		return
	}
	b.staleRates = false
	var records []record.Message
	wanted := b.wantedRates(moves)
	for broker := range b.in.Image.Brokers() {
		records = append(records, b.rateChanges(broker.ID, wanted[broker.ID])...)
	}
	if len(records) > 0 {
		b.write(throttleGoal, kmsg.IncrementalAlterConfigs, records)
	}
}

// wantedRates returns the rates of the brokers that take part in moves. Kafka counts all replication of a throttled partition against the rate, including
// that to in-sync followers. Each rate therefore covers the produce traffic of the moving partitions in addition to the configured rate. Otherwise a
// partition that is written faster than the throttle allows would never finish moving.
func (b *Balancer) wantedRates(moves []move) map[kafka.BrokerID]rates {
	wanted := map[kafka.BrokerID]rates{}
	raise := func(id kafka.BrokerID, sent, received int64) {
		r, found := wanted[id]
		if !found {
			r = rates{b.rate(), b.rate()}
		}
		wanted[id] = rates{r[0] + sent, r[1] + received}
	}
	for _, m := range moves {
		part := b.partition(m.Key)
		if part == nil {
			continue
		}
		p := b.progress[m.Key]
		produced := p.produceRate + p.allowance
		for _, id := range m.Value.From {
			if id == part.Leader {
				raise(id, produced*int64(len(part.Replicas)-1), 0)
			} else {
				raise(id, 0, 0)
			}
		}
		for _, id := range m.Value.To {
			if adds(&m.Value, id) {
				raise(id, 0, produced)
			}
		}
	}
	return wanted
}

// rateChanges returns the records that set a broker's rates. It ignores a difference of up to a tenth, so that the rates do not follow every fluctuation.
func (b *Balancer) rateChanges(id kafka.BrokerID, wanted rates) (records []record.Message) {
	im, resource := b.in.Image, brokerResource(id)
	for i, name := range rateConfigs {
		text, _ := im.ConfigValue(resource, name)
		own, want := balancerstate.OwnsRate(text), wanted[i]
		if hasOperatorRate(im, id, name) || im.Broker(id) == nil {
			want = 0
		}
		have, _ := strconv.ParseInt(text, 10, 64) // an invalid value is replaced
		switch {
		case want == 0 && own && !planted.Is(planted.LeakThrottles):
			records = append(records, statetable.ConfigRecord(resource, name, ""))
		case want != 0 && max(want-have, have-want) > want/10:
			records = append(records, statetable.ConfigRecord(resource, name, balancerstate.Rate(want)))
		}
	}
	return records
}

// hasOperatorRate reports whether a rate that is not the balancer's is set for a broker or for the cluster.
func hasOperatorRate(im *image.Image, id kafka.BrokerID, name string) bool {
	text, set := im.ConfigValue(brokerResource(id), name)
	_, inherited := im.ConfigValue(image.Resource{Type: image.ResourceBroker}, name)
	return inherited || set && !balancerstate.OwnsRate(text)
}

func brokerResource(id kafka.BrokerID) image.Resource {
	return image.Resource{Type: image.ResourceBroker, Name: strconv.Itoa(int(id))}
}

// listChanges returns the records that make a topic list the old replicas of its moves as throttled leaders, and the new ones as throttled followers.
func (b *Balancer) listChanges(moves []move, name string) (records []record.Message, fits bool) {
	topic := b.in.Image.TopicByName(name)
	if topic == nil {
		return nil, true // its configs were deleted with it
	}
	var leaders, followers []string
	for _, m := range moves {
		if m.Key.Topic != topic.ID {
			continue
		}
		for _, id := range m.Value.From {
			leaders = append(leaders, balancerstate.ThrottledReplica(m.Key.Partition, id))
		}
		for _, id := range m.Value.Added() {
			followers = append(followers, balancerstate.ThrottledReplica(m.Key.Partition, id))
		}
	}
	resource, fits := image.Resource{Type: image.ResourceTopic, Name: name}, true
	for i, config := range []string{balancerstate.LeaderReplicas, balancerstate.FollowerReplicas} {
		before, _ := b.in.Image.ConfigValue(resource, config)
		switch after := withOwnEntries(before, [][]string{leaders, followers}[i]); {
		case after == before, planted.Is(planted.LeakThrottles) && len(after) < len(before):
		case len(after) > max(maxListBytes, len(before)):
			fits = false
		default:
			records = append(records, statetable.ConfigRecord(resource, config, after))
		}
	}
	return records, fits
}

// withOwnEntries replaces the balancer's entries in a list of throttled replicas. It returns the list as it is if nothing changes, or if it is "*".
func withOwnEntries(list string, wanted []string) string {
	var own, others []string
	for entry := range strings.SplitSeq(list, ",") {
		switch trimmed := strings.TrimSpace(entry); {
		case trimmed == "*":
			return list
		case balancerstate.OwnsThrottledReplica(entry):
			own = append(own, trimmed)
		case trimmed != "":
			others = append(others, entry)
		}
	}
	slices.Sort(own)
	if slices.Sort(wanted); slices.Equal(own, wanted) {
		return list
	}
	return strings.Join(append(others, wanted...), ",")
}
