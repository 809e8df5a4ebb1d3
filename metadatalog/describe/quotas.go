package describe

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
)

// ClientQuotas handles DescribeClientQuotas (key 48, versions 0 and 1; ClientQuotasImage.describe).
func ClientQuotas(im *image.Image, req *kmsg.DescribeClientQuotasRequest) *kmsg.DescribeClientQuotasResponse {
	res := req.ResponseKind().(*kmsg.DescribeClientQuotasResponse)
	filter, err := readQuotaFilter(req)
	if err != nil {
		res.ErrorCode, res.ErrorMessage = Outcome(err)
		return res
	}
	res.ErrorMessage = new(string) // empty rather than null, as in Apache Kafka
	res.Entries = []kmsg.DescribeClientQuotasResponseEntry{}
	for q := range im.ClientQuotas() {
		if filter.matches(q.Entity) {
			res.Entries = append(res.Entries, describedQuota(q))
		}
	}
	return res
}

// quotaFilter holds a filter per entity type. An entity type without a filter matches anything, or must be absent if strict is set.
type quotaFilter struct {
	parts  map[string]partFilter
	strict bool
}

// partFilter matches a specific name, the default entity (nil name), or any name.
type partFilter struct {
	any  bool
	name *string
}

func readQuotaFilter(req *kmsg.DescribeClientQuotasRequest) (quotaFilter, *errcode.Error) {
	f := quotaFilter{parts: make(map[string]partFilter, 3), strict: req.Strict}
	for _, c := range req.Components {
		part, err := readPartFilter(c)
		_, duplicate := f.parts[c.EntityType]
		switch {
		case c.EntityType == "":
			return f, errcode.New(errcode.InvalidRequest, "Invalid empty entity type.")
		case duplicate:
			return f, errcode.New(errcode.InvalidRequest, "Entity type %s cannot appear more than once in the filter.", c.EntityType)
		case c.EntityType != record.QuotaIP && c.EntityType != record.QuotaClientID && c.EntityType != record.QuotaUser:
			return f, errcode.New(errcode.UnsupportedVersion, "Unsupported entity type %s", c.EntityType)
		case err != nil:
			return f, err
		}
		f.parts[c.EntityType] = part
	}
	if _, ok := f.parts[record.QuotaIP]; ok && len(f.parts) > 1 {
		return f, errcode.New(errcode.InvalidRequest, "Invalid entity filter component combination. "+
			"IP filter component should not be used with user or clientId filter component.")
	}
	return f, nil
}

func readPartFilter(c kmsg.DescribeClientQuotasRequestComponent) (partFilter, *errcode.Error) {
	switch {
	case c.MatchType == kmsg.QuotasMatchTypeExact && c.Match == nil:
		return partFilter{}, errcode.New(errcode.InvalidRequest, "Request specified MATCH_TYPE_EXACT, but set match string to null.")
	case c.MatchType == kmsg.QuotasMatchTypeExact:
		return partFilter{name: c.Match}, nil
	case c.MatchType == kmsg.QuotasMatchTypeDefault && c.Match != nil:
		return partFilter{}, errcode.New(errcode.InvalidRequest, "Request specified MATCH_TYPE_DEFAULT, but also specified a match string.")
	case c.MatchType == kmsg.QuotasMatchTypeDefault:
		return partFilter{}, nil
	case c.MatchType == kmsg.QuotasMatchTypeAny && c.Match != nil:
		return partFilter{}, errcode.New(errcode.InvalidRequest, "Request specified MATCH_TYPE_SPECIFIED, but also specified a match string.")
	case c.MatchType == kmsg.QuotasMatchTypeAny:
		return partFilter{any: true}, nil
	}
	return partFilter{}, errcode.New(errcode.InvalidRequest, "Unknown match type %d", int8(c.MatchType))
}

func (f quotaFilter) matches(e image.QuotaEntity) bool {
	for _, part := range entityNames(e) {
		want, ok := f.parts[part.kind]
		switch {
		case !ok && part.name.Set && f.strict:
			return false
		case !ok || want.any && part.name.Set:
		case !part.name.Set:
			return false
		case want.name == nil && !part.name.Default:
			return false
		case want.name != nil && (part.name.Default || part.name.Name != *want.name):
			return false
		}
	}
	return true
}

type namedPart struct {
	kind string
	name image.QuotaName
}

func entityNames(e image.QuotaEntity) [3]namedPart {
	return [...]namedPart{{record.QuotaIP, e.IP}, {record.QuotaClientID, e.ClientID}, {record.QuotaUser, e.User}}
}

func describedQuota(q *image.ClientQuota) kmsg.DescribeClientQuotasResponseEntry {
	entry := kmsg.NewDescribeClientQuotasResponseEntry()
	for _, part := range entityNames(q.Entity) {
		if !part.name.Set {
			continue
		}
		p := kmsg.NewDescribeClientQuotasResponseEntryEntity()
		p.Type = part.kind
		if !part.name.Default {
			name := part.name.Name
			p.Name = &name
		}
		entry.Entity = append(entry.Entity, p)
	}
	for _, key := range q.Keys() {
		v := kmsg.NewDescribeClientQuotasResponseEntryValue()
		v.Key = key
		v.Value, _ = q.Get(key)
		entry.Values = append(entry.Values, v)
	}
	return entry
}
