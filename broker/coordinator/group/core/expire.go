package core

import "slices"

// expire writes tombstones for offsets whose retention has elapsed and for groups that have nothing left (GroupCoordinatorShard.cleanupGroupMetadata,
// KIP-211). If it reaches the limit, it sets Next to the group at which to resume. The entries that it has expired are already removed from the State
// by then.
func (t *step) expire(e Expire) {
	t.out.Splittable = true
	if e.From == "" {
		t.pruneHistories()
	}
	ids := t.groups.Keys()
	first, _ := slices.BinarySearch(ids, e.From)
	for _, id := range ids[first:] {
		g := t.groups.Find(id)
		if t.isModern(id) && !t.isEmptyConvertible(id) && !t.hasClassicOffsets(id) {
			continue
		}
		if t.expireOffsets(g, e.Limit) && g.phase == Empty && g.pendingMembers.Len() == 0 && !t.hasModernMember(id) {
			t.dropGroup(g)
		}
		if len(t.out.Records) >= e.Limit {
			t.out.Next = id // resume at this group, which may have more expired offsets
			return
		}
	}
	t.expireRetained(e.Limit)
}

// expireOffsets expires a group's offsets and reports whether the group has none left.
func (t *step) expireOffsets(g *group, limit int) bool {
	var expired []string
	left := false
	t.eachOffset(g.id, func(key string, c *Committed) bool {
		// Most offsets were committed recently, so check the commit time first.
		if t.expired(c, c.CommitMs) && t.unsubscribed(g, parseOffsetKey(key).topic, c) && !t.isPending(key) {
			expired = append(expired, key)
		} else {
			left = true
		}
		return len(t.out.Records)+len(expired) < limit
	})
	for _, key := range expired {
		t.dropOffset(key)
		t.out.Expirations++
	}
	if len(t.out.Records) >= limit {
		return false // the scan may have stopped early
	}
	return !left && !t.isPending(offsetPrefix(g.id))
}

// unsubscribed reports whether no member has been subscribed to an offset's topic for the retention period (KIP-211). For the newer group protocols, Apache
// Kafka measures retention from the commit instead. A group that stops briefly can then lose its offset in a topic that has had no recent records.
func (t *step) unsubscribed(g *group, topic string, c *Committed) bool {
	since, unsubscribed := g.unsubscribed(topic)
	if o := t.modern(g.id); o != nil {
		since, unsubscribed = o.UnsubscribedSince(topic)
	}
	return unsubscribed && t.expired(c, max(since, c.CommitMs))
}

// unsubscribed is the classic group's counterpart of kind.Group.UnsubscribedSince (ClassicGroup.offsetExpirationCondition).
func (g *group) unsubscribed(topic string) (sinceMs int64, unsubscribed bool) {
	switch {
	case g.subscribed(topic):
		return 0, false
	case g.protocolType == "":
		return 0, true
	case g.phase == Empty:
		return g.sinceMs, true
	}
	return 0, g.phase == Stable && g.topicsKnown
}

func (t *step) expired(c *Committed, sinceMs int64) bool {
	if c.ExpireMs != -1 {
		return t.env.confirmedMs() >= c.ExpireMs
	}
	return t.env.confirmedMs()-sinceMs >= t.env.Config.OffsetsRetentionMs
}

// topicsDeleted writes tombstones for the offsets of deleted topics, including offsets in open transactions (OffsetMetadataManager.onTopicsDeleted).
func (t *step) topicsDeleted(e TopicsDeleted) {
	t.out.Splittable = true
	t.notifyTopicsDeleted(e.Topics)
	gone := func(topic string, c *Committed) bool {
		id, ok := e.Topics[topic]
		return ok && (c.TopicID.IsZero() || id.IsZero() || c.TopicID == id)
	}
	var keys []string
	for key, c := range t.offsets.Scan {
		if gone(parseOffsetKey(key).topic, c) {
			keys = append(keys, key)
		}
	}
	for key, c := range t.pending.Scan {
		if key = key[producerKeySize:]; gone(parseOffsetKey(key).topic, c) && !t.offsets.Has(key) {
			keys = append(keys, key)
		}
	}
	for _, key := range keys {
		c, committed := t.offsets.Get(key)
		if !committed && !t.isPending(key) {
			continue // already dropped, because two producers had pending offsets for it
		}
		if ref := parseOffsetKey(key); committed && e.RetentionMs > 0 && !e.Topics[ref.topic].IsZero() {
			t.retainOffset(ref, e.Topics[ref.topic], c, t.env.WallMs+e.RetentionMs)
		}
		t.dropOffset(key)
		t.out.Deletions++
	}
}
