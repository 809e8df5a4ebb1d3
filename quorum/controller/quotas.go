package controller

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/zkmode"
	"kvorum/protocol/errcode"
)

// quotaKind is the type of a quota's value.
type quotaKind int8

const (
	quotaReal quotaKind = iota
	quotaInt
	quotaLong
)

// The quota keys for users and client IDs, and for IP addresses (QuotaConfig).
var (
	userQuotas = map[string]quotaKind{
		"producer_byte_rate":       quotaLong,
		"consumer_byte_rate":       quotaLong,
		"request_percentage":       quotaReal,
		"controller_mutation_rate": quotaReal,
	}
	ipQuotas = map[string]quotaKind{"connection_creation_rate": quotaInt}
)

// AlterClientQuotas handles an AlterClientQuotas request (key 49, versions 0 and 1). Each entity is altered completely or not at all
// (ClientQuotaControlManager, KIP-546). If an entity or a key is repeated, Apache Kafka returns an error but still applies some of the changes. Here
// none of that entity's changes are applied.
func AlterClientQuotas(in Input, req *kmsg.AlterClientQuotasRequest) (Decision, *kmsg.AlterClientQuotasResponse) {
	res := req.ResponseKind().(*kmsg.AlterClientQuotasResponse)
	denied := in.Caller.authorizeCluster(opAlterConfigs)
	entities := make([][]entityPart, len(req.Entries))
	count := make(map[string]int, len(req.Entries))
	for i, e := range req.Entries {
		entities[i] = quotaEntityParts(e.Entity)
		count[entityText(entities[i])]++
	}
	var records []record.Message
	for i, e := range req.Entries {
		text := entityText(entities[i])
		var changes []record.Message
		err := denied
		switch {
		case denied != nil:
		case count[text] == 0:
			continue // a duplicate that already has a result
		case count[text] > 1 || duplicateQuotaKey(e.Ops):
			err = errcode.New(errcode.InvalidRequest, "Ignoring duplicate entity %s", text)
			count[text] = 0
		default:
			changes, err = alterQuota(in, entities[i], e.Ops)
		}
		records = append(records, changes...)
		r := kmsg.NewAlterClientQuotasResponseEntry()
		r.ErrorCode, r.ErrorMessage = report(err)
		for _, part := range entities[i] {
			p := kmsg.NewAlterClientQuotasResponseEntryEntity()
			p.Type, p.Name = part.kind, part.name
			r.Entity = append(r.Entity, p)
		}
		res.Entries = append(res.Entries, r)
	}
	if req.ValidateOnly {
		records = nil
	}
	return Decision{Records: records, Atomic: true}, res
}

// entityPart is one component of a quota entity. A nil name is the default entity of that type.
type entityPart struct {
	kind string
	name *string
}

// quotaEntityParts returns the sorted components of an entity. If a type is repeated, the last one wins.
func quotaEntityParts(from []kmsg.AlterClientQuotasRequestEntryEntity) []entityPart {
	parts, seen := make([]entityPart, 0, min(len(from), 3)), map[string]bool{}
	for _, f := range slices.Backward(from) {
		if !seen[f.Type] {
			seen[f.Type], parts = true, append(parts, entityPart{f.Type, f.Name})
		}
	}
	slices.SortFunc(parts, func(a, b entityPart) int {
		return cmp.Or(cmp.Compare(entityOrder(a.kind), entityOrder(b.kind)), cmp.Compare(a.kind, b.kind))
	})
	return parts
}

// entityOrder returns the position of a component type in the records that Apache Kafka writes.
func entityOrder(kind string) int {
	return slices.Index([]string{record.QuotaIP, record.QuotaClientID, record.QuotaUser}, kind)
}

// entityText formats an entity for error messages in the same way as Apache Kafka.
func entityText(parts []entityPart) string {
	texts := make([]string, len(parts))
	for i, p := range parts {
		texts[i] = p.kind + "=null"
		if p.name != nil {
			texts[i] = p.kind + "=" + *p.name
		}
	}
	return "ClientQuotaEntity(entries={" + strings.Join(texts, ", ") + "})"
}

func duplicateQuotaKey(ops []kmsg.AlterClientQuotasRequestEntryOp) bool {
	seen := make(map[string]bool, len(ops))
	for _, op := range ops {
		if seen[op.Key] {
			return true
		}
		seen[op.Key] = true
	}
	return false
}

// alterQuota returns the records for the changes to one entity.
func alterQuota(in Input, parts []entityPart, ops []kmsg.AlterClientQuotasRequestEntryOp) ([]record.Message, *errcode.Error) {
	entity, keys, err := checkQuotaEntity(parts)
	if err != nil {
		return nil, err
	}
	var records []record.Message
	current := in.Image.ClientQuota(entity)
	for _, op := range ops {
		value, have := 0.0, false
		if current != nil {
			value, have = current.Get(op.Key)
		}
		r := &record.ClientQuotaRecord{Key: op.Key}
		switch {
		case op.Remove && !have:
			continue
		case op.Remove:
			r.Remove = true
		default:
			if err := checkQuota(keys, op.Key, op.Value); err != nil {
				return nil, err
			}
			if have && value == op.Value {
				continue
			}
			if err := in.untilFinalized(errcode.InvalidRequest, "set "+op.Key, zkmode.CheckQuota(entity, op.Key, op.Value)); err != nil {
				return nil, err
			}
			r.Value = op.Value
		}
		for _, p := range parts { // each record gets its own copy of the entity
			r.Entity = append(r.Entity, record.QuotaEntity{EntityType: p.kind, EntityName: p.name})
		}
		records = append(records, message(r))
	}
	return records, nil
}

// checkQuotaEntity validates the components of an entity and returns the quota keys that are valid for it.
func checkQuotaEntity(parts []entityPart) (e image.QuotaEntity, keys map[string]quotaKind, err *errcode.Error) {
	if len(parts) == 0 {
		return e, nil, errcode.New(errcode.InvalidRequest, "Invalid empty client quota entity")
	}
	for _, p := range parts {
		name := image.QuotaName{Set: true, Default: p.name == nil}
		if p.name != nil {
			name.Name = *p.name
		}
		switch p.kind {
		case record.QuotaUser:
			e.User = name
		case record.QuotaClientID:
			e.ClientID = name
		case record.QuotaIP:
			e.IP = name
		default:
			return e, nil, errcode.New(errcode.InvalidRequest, "Unhandled client quota entity type: %s", p.kind)
		}
		if p.name != nil && *p.name == "" {
			return e, nil, errcode.New(errcode.InvalidRequest, "Empty %s not supported", p.kind)
		}
	}
	switch {
	case !e.IP.Set:
		return e, userQuotas, nil
	case e.User.Set || e.ClientID.Set: // the missing space is copied from Apache Kafka
		return e, nil, errcode.New(errcode.InvalidRequest,
			"Invalid quota entity combination, IP entity shouldnot be combined with User or ClientId")
	case !e.IP.Default && !isAddress(e.IP.Name):
		return e, nil, errcode.New(errcode.InvalidRequest, "%s is not a valid IP or resolvable host.", e.IP.Name)
	}
	return e, ipQuotas, nil
}

// checkQuota validates one quota value (validateQuotaKeyValue).
func checkQuota(keys map[string]quotaKind, key string, value float64) *errcode.Error {
	kind, ok := keys[key]
	switch {
	case !ok:
		return errcode.New(errcode.InvalidRequest, "Invalid configuration key %s", key)
	case math.IsNaN(value): // Apache Kafka accepts NaN, but no rate can be compared with it
		return errcode.New(errcode.InvalidRequest, "Quota %s must be greater than 0", key)
	case value <= 0:
		return errcode.New(errcode.InvalidRequest, "Quota %s must be greater than 0", key)
	case kind == quotaInt && value > math.MaxInt32:
		return errcode.New(errcode.InvalidRequest, "Proposed value for %s is too large for an INT.", key)
	case kind == quotaLong && value > math.MaxInt64:
		return errcode.New(errcode.InvalidRequest, "Proposed value for %s is too large for a LONG.", key)
	case kind != quotaReal && math.Mod(value, 1) > 1e-6:
		return errcode.New(errcode.InvalidRequest, "%s cannot be a fractional value.", key)
	}
	return nil
}
