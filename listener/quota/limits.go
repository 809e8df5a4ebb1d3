package quota

import (
	"net/netip"

	"kvorum/metadatalog/image"
)

// Kind is the resource that a quota limits.
type Kind uint8

// These are the kinds of quotas that apply to users and client IDs.
const (
	Produce     Kind = iota // Produce request bytes per second
	Fetch                   // consumer Fetch response bytes per second
	RequestTime             // percent of one CPU's time
	Mutations               // partitions created or deleted per second
	kinds
)

// keys maps each kind to its key in a ClientQuotaRecord.
var keys = [kinds]string{"producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate"}

// connectionKey is the key of the per-IP connection quota.
const connectionKey = "connection_creation_rate"

// Limits is an immutable snapshot of the quotas of all entities.
type Limits struct {
	kinds [kinds]table
	ips   map[netip.Addr]float64
	ip    *float64 // default for all other addresses
}

// table holds the quotas of one kind by entity.
type table struct {
	pairs map[pair]float64
}

// pair is a quota entity with a user and a client ID. Each part is a name, the default, or absent.
type pair struct{ user, client image.QuotaName }

// FromImage returns the quotas in a metadata image. As in Apache Kafka, entities that combine an IP address with a user or client ID are ignored.
func FromImage(im *image.Image) *Limits {
	l := &Limits{ips: map[netip.Addr]float64{}}
	for q := range im.ClientQuotas() {
		if q.Entity.IP.Set {
			l.addIP(q)
			continue
		}
		for kind, key := range keys {
			bound, ok := q.Get(key)
			if !ok {
				continue
			}
			t := &l.kinds[kind]
			if t.pairs == nil {
				t.pairs = map[pair]float64{}
			}
			t.pairs[pair{q.Entity.User, q.Entity.ClientID}] = bound
		}
	}
	return l
}

// OfAddresses returns only the per-IP connection quotas in a metadata image.
func OfAddresses(im *image.Image) *Limits {
	l := FromImage(im)
	return &Limits{ips: l.ips, ip: l.ip}
}

func (l *Limits) addIP(q *image.ClientQuota) {
	bound, ok := q.Get(connectionKey)
	if !ok || q.Entity.User.Set || q.Entity.ClientID.Set {
		return
	}
	if q.Entity.IP.Default {
		l.ip = &bound
		return
	}
	if ip, err := netip.ParseAddr(q.Entity.IP.Name); err == nil {
		l.ips[ip.Unmap()] = bound
	}
}

// find returns the quota that applies to a client, and its owner. Clients with the same owner share one rate. The precedence follows
// DefaultQuotaCallback in Apache Kafka: user quotas come before client ID quotas, and a name comes before the default. Quotas with a client ID part,
// even the default, do not apply to a client without an ID.
func (l *Limits) find(kind Kind, user, client string) (bound float64, o owner, ok bool) {
	t := &l.kinds[kind]
	if len(t.pairs) == 0 {
		return 0, owner{}, false
	}
	named, clientNamed := image.QuotaName{Set: true, Name: user}, image.QuotaName{Set: true, Name: client}
	def, none := image.QuotaName{Set: true, Default: true}, image.QuotaName{}
	for _, try := range [...]pair{
		{named, clientNamed}, {named, def}, {named, none},
		{def, clientNamed}, {def, def}, {def, none},
		{none, clientNamed}, {none, def},
	} {
		if try.client.Set && client == "" {
			continue
		}
		if bound, ok = t.pairs[try]; !ok {
			continue
		}
		o = owner{kind: kind, byUser: try.user.Set, byClient: try.client.Set}
		if o.byUser {
			o.user = user
		}
		if o.byClient {
			o.client = client
		}
		return bound, o, true
	}
	return 0, owner{}, false
}

// Has reports whether a client has a quota of the given kind.
func (l *Limits) Has(kind Kind, user, client string) bool {
	_, _, ok := l.find(kind, user, client)
	return ok
}

// HasAny reports whether a client has any quota that can mute its connection.
func (l *Limits) HasAny(user, client string) bool {
	for kind := range kinds {
		if l.Has(kind, user, client) {
			return true
		}
	}
	return false
}

// HasIP reports whether an address has a connection rate quota.
func (l *Limits) HasIP(ip netip.Addr) bool {
	_, ok := l.findIP(ip)
	return ok
}

// findIP returns the connection rate quota of an address.
func (l *Limits) findIP(ip netip.Addr) (bound float64, ok bool) {
	if bound, ok = l.ips[ip]; ok {
		return bound, true
	}
	if l.ip != nil {
		return *l.ip, true
	}
	return 0, false
}

// owner identifies the clients that share one rate.
type owner struct {
	kind             Kind
	byUser, byClient bool
	user, client     string
	ip               netip.Addr // set for connection quotas, in which case the other fields are empty
}
