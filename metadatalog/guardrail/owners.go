package guardrail

import (
	"fmt"
	"strings"

	"kvorum/internal/bounded/jsondoc"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

const (
	// ownerShards is the number of resources that hold the owners of topics. The image copies a resource on each change, so each must stay small.
	ownerShards = 256
	// maxOwnerBytes limits the stored name of an owner. Principals that share a longer prefix count as one owner.
	maxOwnerBytes = 1024
)

var ownerResources = func() (all [ownerShards]image.Resource) {
	for i := range all {
		all[i] = image.Resource{Type: image.ResourceController, Name: fmt.Sprintf("guardrails.owners.%02x", i)}
	}
	return all
}()

func ownerResource(id kafka.TopicID) image.Resource { return ownerResources[id[len(id)-1]] }

// ownerEntry is the stored owner of a topic. Its key is the topic ID, so a new topic with the same name does not inherit the owner.
type ownerEntry struct {
	Principal string `json:"principal"`
}

// ownerName returns a principal in the form in which an ownerEntry stores it.
func ownerName(principal string) string {
	return strings.ToValidUTF8(principal[:min(len(principal), maxOwnerBytes)], "?")
}

// Owner returns the principal that owns a topic. It returns "" if no owner is stored or the entry cannot be decoded. Reports count both cases.
func Owner(im *image.Image, id kafka.TopicID) string {
	text, stored := im.ConfigValue(ownerResource(id), id.String())
	if !stored {
		return ""
	}
	return decodeOwner(text)
}

func decodeOwner(text string) string {
	var entry ownerEntry
	if jsondoc.Decode([]byte(text), &entry) != nil {
		return ""
	}
	return entry.Principal
}

func ownerRecord(id kafka.TopicID, owner string) record.Message {
	return entryRecord(ownerResource(id), id.String(), new(encode(ownerEntry{owner})))
}

// account identifies the partitions that count toward one rule's limit for one owner.
type account struct{ rule, owner string }

// charge adds the partitions of a topic to the accounts of its owner.
func (s *ruleSet) charge(totals map[account]int, v *view, topic, owner string, partitions int) {
	for _, r := range s.rules {
		if r.limitsTotal(v, topic, owner) {
			totals[account{r.Name, owner}] += partitions
		}
	}
}

// limitsTotal reports whether the partitions of a topic count toward the rule's limit for their owner.
func (c *compiled) limitsTotal(v *view, topic, owner string) bool {
	return c.MaxPartitionsPerPrincipal > 0 && owner != "" && c.selectsPrincipal(owner) && v.constrains(c, topic)
}

// Cache retains the compiled rules and the partition totals between requests. It never affects a result. The zero value is an empty cache. A Cache must
// be used by a single goroutine.
//
// The totals of a shard are valid for as long as the image has the same immutable resource. That holds because every decision that changes the
// partition count of an owned topic also writes the topic's owner entry. An earlier release does not, so a new leader epoch clears the cache.
type Cache struct {
	stored *image.ResourceConfig
	epoch  kafka.LeaderEpoch
	set    *ruleSet
	shards map[int]shardTotals
}

type shardTotals struct {
	stored *image.ResourceConfig
	totals map[account]int
}

func (c *Cache) refresh(im *image.Image) {
	if stored, epoch := im.Config(rulesResource), im.At().Epoch; c.set == nil || stored != c.stored || epoch != c.epoch {
		*c = Cache{stored: stored, epoch: epoch, set: load(im), shards: map[int]shardTotals{}}
	}
}

// total returns the number of partitions in an account. It visits only the topics of the shards that have changed since the last call.
func (c *Cache) total(v *view, of account) int {
	sum := 0
	for i, resource := range ownerResources {
		stored := v.im.Config(resource)
		if stored != c.shards[i].stored {
			c.shards[i] = shardTotals{stored, c.set.count(v, stored)}
		}
		sum += c.shards[i].totals[of]
	}
	return sum
}

// count returns the totals of one shard, which may be nil. Entries of topics that no longer exist do not count.
func (s *ruleSet) count(v *view, shard *image.ResourceConfig) map[account]int {
	if shard == nil {
		return nil
	}
	totals := map[account]int{}
	owners := map[string]string{} // by stored value, because a few principals own most topics
	for key, text := range shard.Values() {
		id, err := kafka.ParseUUID(key)
		t := v.im.Topic(id)
		if err != nil || t == nil {
			continue
		}
		if _, decoded := owners[text]; !decoded {
			owners[text] = decodeOwner(text)
		}
		s.charge(totals, v, t.Name, owners[text], t.PartitionCount())
	}
	return totals
}
