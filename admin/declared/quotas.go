package declared

import (
	"errors"
	"math"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// QuotaEntity is the entity that a quota applies to: a user, a client ID, both, or an IP address. A field can be <default>, which matches every
// entity without a quota of its own.
type QuotaEntity struct {
	User     string `json:"user,omitempty"`
	ClientID string `json:"client_id,omitempty"`
	IP       string `json:"ip,omitempty"`
}

// Quota is the desired limits of an entity. A nil limit is removed.
type Quota struct {
	QuotaEntity
	Limits map[string]*float64
	Delete bool // removes all limits
	At     Place
}

// defaultEntity matches all users, clients or IP addresses without a quota of their own.
const defaultEntity = "<default>"

// limits lists the quota keys, and whether each is measured in bytes.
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

// quotaOf reads a quota. The quota specifies its own entity, unless it is nested under a user.
func (r *reader) quotaOf(n *yaml.Node, of QuotaEntity) {
	q := Quota{QuotaEntity: of, Limits: map[string]*float64{}, At: r.at(n)}
	fields := r.limits(&q)
	inner := append([]field(nil), fields...)
	fields = append(fields,
		newField("limits", func(n *yaml.Node) { r.object(n, "limits", inner...) }).holding(ScopeUsers),
		r.entityField("client client_id", &q.ClientID),
		newField("delete", func(n *yaml.Node) { q.Delete = r.boolean(n, "delete") }),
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
		r.errorf(n, "the quota has no entity: set user: NAME, client: NAME or ip: ADDRESS")
	case q.IP != "" && q.User+q.ClientID != "":
		r.errorf(n, "a quota cannot combine ip with user or client")
	}
	r.out.Quotas = append(r.out.Quotas, q)
}

// entityField reads one part of a quota's entity. If the part is empty, the quota applies to a broader entity than the file may mean.
func (r *reader) entityField(names string, to *string) field {
	what, _, _ := strings.Cut(names, " ")
	return newField(names, func(n *yaml.Node) { *to = r.required(n, what) }).holding(ScopeUsers)
}

// limits returns a field for each quota limit. A null value removes the limit.
func (r *reader) limits(q *Quota) []field {
	var fields []field
	for _, l := range limits {
		f := newField(l.key, func(n *yaml.Node) {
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
				r.errorf(n, "invalid %s %q: must be a positive number%s", l.key, text, map[bool]string{true: ", such as 50000000, 50MB or 50MiB"}[l.bytes])
				return
			}
			q.Limits[l.key] = &number
		})
		f.null = true
		fields = append(fields, f)
	}
	return fields
}

// units maps each size suffix to its multiplier. No suffix means bytes.
var units = map[string]float64{
	"": 1, "B": 1, "KB": 1e3, "MB": 1e6, "GB": 1e9, "KIB": 1 << 10, "MIB": 1 << 20, "GIB": 1 << 30,
}

// ParseBytes parses a positive size or byte rate, such as 52428800, 50MB or 50MiB/s.
//
// Unstable: ParseBytes is exported only for kvorum's own packages.
func ParseBytes(text string) (int64, error) {
	number := strings.TrimSuffix(strings.TrimSpace(text), "/s")
	digits := strings.TrimRight(number, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ ")
	factor, known := units[strings.ToUpper(strings.TrimSpace(number[len(digits):]))]
	n, err := strconv.ParseFloat(digits, 64)
	if err != nil || !known || !(n*factor >= 1) || n*factor >= math.MaxInt64 {
		return 0, errors.New("must be a positive number of bytes per second, such as 50000000, 50MB or 50MiB")
	}
	return int64(n * factor), nil
}
