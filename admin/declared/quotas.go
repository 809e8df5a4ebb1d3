package declared

import (
	"errors"
	"math"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// QuotaEntity is whom a quota is for: a user, a client id, both together, or an address. A field
// may be <default>, for all that have no quota of their own.
type QuotaEntity struct {
	User     string `json:"user,omitempty"`
	ClientID string `json:"client_id,omitempty"`
	IP       string `json:"ip,omitempty"`
}

// Quota are limits that an entity shall have; those that are nil it shall not have.
type Quota struct {
	QuotaEntity
	Limits map[string]*float64
	Delete bool // all of them
	At     Place
}

// defaultEntity stands for all users, clients or addresses that have no quota of their own.
const defaultEntity = "<default>"

// limits are the keys of quotas, and whether they count bytes.
var limits = []struct {
	key   string
	bytes bool
}{
	{"producer_byte_rate", true}, {"consumer_byte_rate", true}, {"request_percentage", false},
	{"controller_mutation_rate", false}, {"connection_creation_rate", false},
}

func (r *reader) quotas(n *yaml.Node) {
	for _, item := range r.items(n) {
		r.quotaOf(item, QuotaEntity{})
	}
}

// quotaOf reads a quota. Whom it is for stands in it, unless it stands with its user.
func (r *reader) quotaOf(n *yaml.Node, of QuotaEntity) {
	q := Quota{QuotaEntity: of, Limits: map[string]*float64{}, At: r.at(n)}
	fields := r.limits(&q)
	inner := append([]field(nil), fields...)
	fields = append(fields,
		one("limits", func(n *yaml.Node) { r.object(n, "limits", inner...) }).holding(ScopeUsers),
		r.entityField("client client_id", &q.ClientID),
		one("delete", func(n *yaml.Node) { q.Delete = r.yes(n, "delete") }),
		ignored("description"))
	if of.User == "" {
		fields = append(fields, r.entityField("user", &q.User), r.entityField("ip", &q.IP))
	}
	r.object(n, "the quota", fields...)
	for _, name := range []*string{&q.User, &q.ClientID, &q.IP} {
		if strings.EqualFold(*name, defaultEntity) {
			*name = defaultEntity
		}
	}
	switch {
	case q.QuotaEntity == QuotaEntity{}:
		r.wrong(n, "the quota does not say whom it is for: write user: NAME, client: NAME or ip: ADDRESS")
	case q.IP != "" && q.User+q.ClientID != "":
		r.wrong(n, "a quota is for an address, or for users and clients")
	}
	r.out.Quotas = append(r.out.Quotas, q)
}

// entityField reads one part of a quota's entity. If the part is empty, the quota applies to a broader entity than the file may mean.
func (r *reader) entityField(names string, to *string) field {
	what, _, _ := strings.Cut(names, " ")
	return one(names, func(n *yaml.Node) { *to = r.required(n, what) }).holding(ScopeUsers)
}

// limits are the fields of a quota that say how much. Those without a value are taken away.
func (r *reader) limits(q *Quota) []field {
	var fields []field
	for _, l := range limits {
		f := one(l.key, func(n *yaml.Node) {
			if isNull(n) {
				q.Limits[l.key] = nil
				return
			}
			text := r.value(n, l.key)
			number, err := strconv.ParseFloat(text, 64)
			if err != nil && l.bytes {
				var rate int64
				rate, err = ParseBytes(text)
				number = float64(rate)
			}
			if err != nil || !(number > 0) || math.IsInf(number, 0) {
				r.wrong(n, "%s is %q: write a number above 0%s", l.key, text, map[bool]string{true: ", as 50000000, 50MB or 50MiB"}[l.bytes])
				return
			}
			q.Limits[l.key] = &number
		})
		f.null = true
		fields = append(fields, f)
	}
	return fields
}

// units are what numbers of bytes may end with, with the factor; an empty one is bytes.
var units = map[string]float64{
	"": 1, "B": 1, "KB": 1e3, "MB": 1e6, "GB": 1e9, "KIB": 1 << 10, "MIB": 1 << 20, "GIB": 1 << 30,
}

// ParseBytes reads a number of bytes above 0, in a second or not: 52428800, 50MB, 50MiB/s.
func ParseBytes(text string) (int64, error) {
	number := strings.TrimSuffix(strings.TrimSpace(text), "/s")
	digits := strings.TrimRight(number, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ ")
	factor, known := units[strings.ToUpper(strings.TrimSpace(number[len(digits):]))]
	n, err := strconv.ParseFloat(digits, 64)
	if err != nil || !known || !(n*factor >= 1) || n*factor >= math.MaxInt64 {
		return 0, errors.New("want bytes a second above 0, as 50000000, 50MB or 50MiB")
	}
	return int64(n * factor), nil
}
