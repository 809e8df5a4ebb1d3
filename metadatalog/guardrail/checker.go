package guardrail

import (
	"iter"
	"slices"
	"strings"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
)

// maxReported is the number of violations that one error message lists.
const maxReported = 5

// Checker checks the changes of one request, in order. Each check sees the changes that the request has already made. A check returns POLICY_VIOLATION
// if the change violates a rule in Enforce mode, and nil otherwise.
type Checker struct {
	view
	cache     *Cache
	set       *ruleSet
	principal string
	rules     []*compiled // the rules that select the principal

	stored  map[account]int // the totals in the image, computed on demand
	added   map[account]int // the partitions that the request has added, less those that it has deleted
	tallies []Tally
}

// Tally counts the violations of one rule in one request. In Enforce mode they were rejected, and in Warn mode they were accepted.
type Tally struct {
	Principal string // the sender of the request
	First     Violation
	Count     int
}

// NewChecker returns a Checker for a request from principal. static holds the controller's properties. cache may be nil.
func NewChecker(im *image.Image, static map[string]string, principal string, cache *Cache) *Checker {
	if cache == nil {
		cache = new(Cache)
	}
	cache.refresh(im)
	return newChecker(view{im: im, static: static}, principal, cache)
}

// newChecker returns a Checker for the rules in the cache.
func newChecker(v view, principal string, cache *Cache) *Checker {
	c := &Checker{view: v, cache: cache, set: cache.set, principal: ownerName(principal)}
	for _, r := range c.set.rules {
		if r.selectsPrincipal(principal) {
			c.rules = append(c.rules, r)
		}
	}
	if len(c.set.rules) > 0 {
		c.stored, c.added = map[account]int{}, map[account]int{}
	}
	return c
}

// Active reports whether the cluster has rules to enforce.
func (c *Checker) Active() bool { return len(c.set.rules) > 0 }

// Tallies returns the violations that the checks have found.
func (c *Checker) Tallies() []Tally { return c.tallies }

// decide counts the violations of one change and returns its error. If the change is rejected, violations in Warn mode do not count, because they
// never take effect.
func (c *Checker) decide(found []Violation) *errcode.Error {
	rejected := slices.ContainsFunc(found, func(v Violation) bool { return v.Mode == Enforce })
	var messages []string
	for _, v := range found {
		if rejected && v.Mode != Enforce {
			continue
		}
		i := slices.IndexFunc(c.tallies, func(t Tally) bool { return t.First.Rule == v.Rule })
		if i < 0 {
			i, c.tallies = len(c.tallies), append(c.tallies, Tally{Principal: c.principal, First: v})
		}
		c.tallies[i].Count++
		if rejected && len(messages) < maxReported {
			messages = append(messages, v.Message())
		}
	}
	if !rejected {
		return nil
	}
	return errcode.New(errcode.PolicyViolation, "%s", strings.Join(messages, " "))
}

// constraining yields the rules that apply to this principal's changes to a topic.
func (c *Checker) constraining(topic string) iter.Seq[*compiled] {
	return func(yield func(*compiled) bool) {
		for _, r := range c.rules {
			if c.constrains(r, topic) && !yield(r) {
				return
			}
		}
	}
}

// Create checks a new topic. No rule prevents the creation of an internal topic.
func (c *Checker) Create(t Topic) *errcode.Error {
	if c.isInternal(t.Name) {
		return nil
	}
	var found []Violation
	for r := range c.constraining(t.Name) {
		found = r.checkState(r.checkName(found, t.Name, c.principal), t, &c.view)
	}
	return c.decide(c.checkTotals(found, t.Name, c.principal, t.Partitions))
}

// Created returns the record that makes the principal the owner of a new topic. There is none unless a rule needs owners.
func (c *Checker) Created(t Topic, id kafka.TopicID) []record.Message {
	if !c.set.needsOwners() || c.isInternal(t.Name) {
		return nil
	}
	c.set.charge(c.added, &c.view, t.Name, c.principal, t.Partitions)
	return []record.Message{ownerRecord(id, c.principal)}
}

// Grow checks an increase of a topic's partition count to total.
func (c *Checker) Grow(t *image.Topic, total int) *errcode.Error {
	var found []Violation
	for r := range c.constraining(t.Name) {
		found = r.checkPartitions(found, t.Name, total)
	}
	return c.decide(c.checkTotals(found, t.Name, Owner(c.im, t.ID), total-t.PartitionCount()))
}

// Grown returns the record that must accompany new partitions. It rewrites the owner entry, on which Cache relies.
func (c *Checker) Grown(t *image.Topic, total int) []record.Message {
	owner := Owner(c.im, t.ID)
	if owner == "" || !c.set.needsOwners() {
		return nil
	}
	c.set.charge(c.added, &c.view, t.Name, owner, total-t.PartitionCount())
	return []record.Message{ownerRecord(t.ID, owner)}
}

// checkTotals checks that an owner may have more partitions. The limit is the owner's, whichever principal adds them, unless that principal is exempt.
func (c *Checker) checkTotals(found []Violation, topic, owner string, more int) []Violation {
	for _, r := range c.set.rules {
		if !r.limitsTotal(&c.view, topic, owner) || r.exceptPrincipals.match(c.principal) {
			continue
		}
		of := account{r.Name, owner}
		if _, known := c.stored[of]; !known {
			c.stored[of] = c.cache.total(&c.view, of)
		}
		if growth := c.added[of] + more; growth > 0 { // A replacement that is no larger is allowed above the limit.
			found = r.checkTotal(found, owner, c.stored[of]+growth)
		}
	}
	return found
}

// Delete checks the deletion of a topic. Unlike the other constraints, deletion protection also covers internal topics that a wildcard selects.
func (c *Checker) Delete(topic string) *errcode.Error {
	var found []Violation
	for _, r := range c.rules {
		if r.ProtectDeletion && r.selectsTopic(topic) {
			found = append(found, r.violation(topic, constraintDeletion, "", ""))
		}
	}
	for _, r := range c.set.protections {
		if r.selectsPrincipal(c.principal) && r.selectsTopic(topic) {
			found = append(found, r.violation(topic, constraintDeletion, "", ""))
		}
	}
	return c.decide(found)
}

// Deleted returns the record that removes the owner of a deleted topic, if it has one.
func (c *Checker) Deleted(t *image.Topic) []record.Message {
	if _, stored := c.im.ConfigValue(ownerResource(t.ID), t.ID.String()); !stored {
		return nil
	}
	c.set.charge(c.added, &c.view, t.Name, Owner(c.im, t.ID), -t.PartitionCount())
	return []record.Message{entryRecord(ownerResource(t.ID), t.ID.String(), nil)}
}

// Reassign checks a reassignment that gives a partition the replication factor to.
func (c *Checker) Reassign(topic string, p *image.Partition, to int) *errcode.Error {
	// A reassignment in progress can be completed or canceled, so the partition is entitled to the lower of the two replication factors.
	if to >= len(p.Replicas)-max(len(p.Adding), len(p.Removing)) {
		return nil
	}
	var found []Violation
	for r := range c.constraining(topic) {
		found = r.checkReplicas(found, topic, to)
	}
	return c.decide(found)
}

// Configure checks a change that leaves a resource with the given configs. If it returns nil, later checks assume that the change is made.
func (c *Checker) Configure(r image.Resource, configs map[string]string) *errcode.Error {
	var found []Violation
	switch {
	case len(c.rules) == 0:
		return nil
	case r.Type == image.ResourceTopic:
		found = c.checkOverrides(r.Name, configs)
	case r.Type == image.ResourceBroker:
		found = c.checkDefaults(r, configs)
	}
	err := c.decide(found)
	if err == nil {
		c.overlay(r, configs)
	}
	return err
}

// Inherit checks the removal of one config from a topic.
func (c *Checker) Inherit(topic, key string) *errcode.Error {
	return c.Configure(topicResource(topic), c.plannedConfigs(Planned{Name: topic, Configs: map[string]*string{key: nil}}))
}

func (c *Checker) checkOverrides(topic string, configs map[string]string) (found []Violation) {
	before := c.configs(topicResource(topic))
	for r := range c.constraining(topic) {
		found = r.checkConfigs(found, topic, configs, &c.view, func(constraint *configConstraint, d defaults, s setting) bool {
			return constraint.permitsChange(constraint.effective(before, d).Value, s.Value)
		})
	}
	return found
}
