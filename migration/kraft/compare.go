package kraft

import (
	"crypto/sha256"
	"fmt"
	"iter"
	"slices"
	"strings"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/dispensable"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/migration"
)

// The kinds of differences.
const (
	Missing   = "missing"   // present before, but absent now
	Added     = "added"     // absent before, but present now
	Changed   = "changed"   // present in both, with different values
	Regressed = "went back" // a monotonic epoch, offset or ID has decreased
)

// Difference describes one metadata item that differs. Secrets are redacted.
type Difference struct {
	Kind   string `json:"kind"`
	Path   string `json:"path"` // same path as in `kvorum metadata tree`
	Before string `json:"before,omitempty"`
	Now    string `json:"now,omitempty"`
}

// Comparison is the result of comparing a cluster's earlier and current metadata.
type Comparison struct {
	// Items is the number of items compared.
	Items       int            `json:"items"`
	BeforeEnd   image.Position `json:"before"`
	NowEnd      image.Position `json:"now"`
	Differences []Difference   `json:"differences"`
	// Settings holds the findings about the controllers' configs. It is nil if they were not compared.
	Settings []migration.Finding `json:"settings"`
	// New lists the paths that exist now but did not exist before. Each of them is also in Differences.
	New []string `json:"new"`
}

// Equal reports whether there are no differences.
func (c *Comparison) Equal() bool {
	return len(c.Differences) == 0 && len(migration.BlockingFindings(c.Settings, false, nil)) == 0
}

// Compare compares the metadata of the old controllers at shutdown with the metadata of the controllers that replaced them. A partition's leader and
// ISR may differ only if its epoch has increased. Epochs, broker epochs and producer IDs must not have decreased. Broker fencing, incarnation IDs and
// controller registrations describe processes, and are not compared. secret reports whether the value of a config must be redacted.
func Compare(before, now *image.Image, secret func(image.ResourceType, string) bool) Comparison {
	c := Comparison{BeforeEnd: before.At(), NowEnd: now.At(), Differences: []Difference{}, New: []string{}}
	have := map[string]item{}
	for i := range items(now, secret) {
		have[i.path] = i
	}
	for was := range items(before, secret) {
		c.Items++
		is, ok := have[was.path]
		delete(have, was.path)
		c.compare(was, is, ok)
	}
	for path := range have {
		c.New = append(c.New, path)
	}
	slices.Sort(c.New)
	for _, path := range c.New {
		c.differ(Added, item{path: path, secret: have[path].secret}, have[path])
	}
	return c
}

func (c *Comparison) compare(was, is item, ok bool) {
	switch {
	case !ok && was.expiresMs > 0 && was.expiresMs <= c.NowEnd.TimestampMs:
	case !ok:
		c.differ(Missing, was, item{})
	case was.value != is.value:
		c.differ(Changed, was, is)
	case is.counter < was.counter || is.counter2 < was.counter2:
		was.value, is.value = was.formatCounters(), is.formatCounters()
		c.differ(Regressed, was, is)
	case is.counter2 == was.counter2 && is.state != was.state:
		was.value, is.value = was.state, is.state
		c.differ(Changed, was, is)
	}
}

func (c *Comparison) differ(kind string, was, is item) {
	d := Difference{Kind: kind, Path: was.path, Before: was.value, Now: is.value}
	if was.secret {
		d.Before, d.Now = record.Redacted, record.Redacted
	}
	c.Differences = append(c.Differences, d)
}

// item is one unit of comparison. Its value must be unchanged, and its counters must not decrease.
type item struct {
	path, value       string
	counter, counter2 int64
	state             string // may change only together with counter2
	secret            bool
	expiresMs         int64 // time after which the item may have expired; 0 means never
}

func (i item) formatCounters() string {
	if i.counter2 == 0 {
		return fmt.Sprint(i.counter)
	}
	return fmt.Sprintf("leader epoch %d, partition epoch %d", i.counter, i.counter2)
}

// items returns all items of an image in a deterministic order.
func items(im *image.Image, secret func(image.ResourceType, string) bool) iter.Seq[item] {
	return func(yield func(item) bool) {
		at, ids := im.At(), im.ProducerIDs()
		ok := yield(item{path: "/position/offset", counter: int64(at.Offset)}) &&
			yield(item{path: "/position/epoch", counter: int64(at.Epoch)}) &&
			yield(item{path: "/producer-ids/nextProducerId", counter: int64(ids.Next)})
		for name, level := range im.Features() {
			ok = ok && yield(item{path: "/features/" + name, value: fmt.Sprint(level)})
		}
		for b := range im.Brokers() {
			ok = ok && yield(item{path: fmt.Sprintf("/brokers/%d", b.ID), value: location(b), counter: int64(b.Epoch)})
		}
		for t := range im.TopicsByName("") {
			ok = ok && yieldTopic(t, yield)
		}
		for r := range im.Configs() {
			if !dispensable.Is(r.Resource) {
				ok = ok && yieldConfig(r, secret, yield)
			}
		}
		if ok {
			yieldPrincipals(im, yield)
		}
	}
}

// location formats the listeners and the rack of a broker.
func location(b *image.Broker) string {
	var parts []string
	for _, e := range b.Endpoints {
		parts = append(parts, fmt.Sprintf("%s://%s (%v)", e.Name, e.At().String(), e.At().Security))
	}
	slices.Sort(parts)
	if b.Rack != nil {
		parts = append(parts, "rack "+*b.Rack)
	}
	return strings.Join(parts, ", ")
}

func yieldTopic(t *image.Topic, yield func(item) bool) bool {
	path := "/topics/" + t.Name
	if !yield(item{path: path, value: t.ID.String()}) {
		return false
	}
	for id, p := range t.Partitions() {
		i := item{path: fmt.Sprintf("%s/%d", path, id), value: replicas(p), counter: int64(p.LeaderEpoch), counter2: int64(p.PartitionEpoch)}
		i.state = fmt.Sprintf("leader %d, ISR %v, adding %v, removing %v", p.Leader, p.ISR, p.Adding, p.Removing)
		if !yield(i) {
			return false
		}
	}
	return true
}

// replicas formats a partition's replica assignment. During a reassignment it returns the target assignment, which excludes the replicas being
// removed.
func replicas(p *image.Partition) string {
	end := slices.DeleteFunc(slices.Clone(p.Replicas), func(id kafka.BrokerID) bool { return slices.Contains(p.Removing, id) })
	return fmt.Sprint(end)
}

func yieldConfig(r *image.ResourceConfig, secret func(image.ResourceType, string) bool, yield func(item) bool) bool {
	for _, key := range r.Keys() {
		value, _ := r.Get(key)
		i := item{path: fmt.Sprintf("/configs/%s/%s/%s", r.Resource.Type.Name(), name(r.Resource.Name), key), value: value,
			secret: secret(r.Resource.Type, key)}
		if !yield(i) {
			return false
		}
	}
	return true
}

// name escapes s for use as a path component.
func name(s string) string {
	if s == "" {
		return "<default>"
	}
	return strings.ReplaceAll(s, "/", "%2F")
}

// yieldPrincipals yields the quotas, ACLs, SCRAM credentials and delegation tokens.
func yieldPrincipals(im *image.Image, yield func(item) bool) {
	for q := range im.ClientQuotas() {
		for _, key := range q.Keys() {
			value, _ := q.Get(key)
			if !yield(item{path: fmt.Sprintf("/quotas/%s/%s", entity(q.Entity), key), value: fmt.Sprint(value)}) {
				return
			}
		}
	}
	for a := range im.ACLs() {
		if !yield(item{path: "/acls/" + a.ID.String(), value: fmt.Sprintf("%+v", *a)}) {
			return
		}
	}
	for s := range im.ScramCredentials() {
		if !yield(item{path: fmt.Sprintf("/scram/%d:%s", s.Mechanism, name(s.User)), value: fmt.Sprintf("%+v", *s), secret: true}) {
			return
		}
	}
	for t := range im.DelegationTokens() {
		if !yield(item{path: tokenPath(t), value: fmt.Sprint(t.Owner, t.Requester, t.Renewers, t.IssueTimestamp, t.MaxTimestamp),
			counter: t.ExpirationTimestamp, expiresMs: t.ExpirationTimestamp}) {
			return
		}
	}
}

// tokenPath returns the path of a token without revealing its ID. The ID is secret because the token's HMAC is computed from it.
func tokenPath(t *image.DelegationToken) string {
	id := sha256.Sum256([]byte(t.TokenID))
	return fmt.Sprintf("/delegation-tokens/%s-%x", name(t.Owner), id[:6])
}

func entity(e image.QuotaEntity) string {
	var parts []string
	for _, part := range []struct {
		kind string
		name image.QuotaName
	}{{"user", e.User}, {"client-id", e.ClientID}, {"ip", e.IP}} {
		if part.name.Set {
			parts = append(parts, part.kind+"="+name(part.name.Name))
		}
	}
	return strings.Join(parts, ",")
}
