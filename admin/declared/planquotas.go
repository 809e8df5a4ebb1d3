package declared

import (
	"cmp"
	"maps"
	"slices"

	"kvorum/internal/sorting"
)

// QuotaChange is what changes about the quota of an entity.
type QuotaChange struct {
	Action Action `json:"action"`
	QuotaEntity
	Limits []LimitChange `json:"limits"` // in the order of their keys
}

// LimitChange is a limit before and after; nil is none.
type LimitChange struct {
	Key  string   `json:"key"`
	From *float64 `json:"from"`
	To   *float64 `json:"to"`
}

func (c *comparison) quotas() {
	wanted := map[QuotaEntity]map[string]*float64{}
	for _, q := range c.want.Quotas {
		if wanted[q.QuotaEntity] == nil {
			wanted[q.QuotaEntity] = map[string]*float64{}
		}
		if q.Delete {
			removeOthers(wanted[q.QuotaEntity], c.have.Quotas[q.QuotaEntity])
		}
		maps.Copy(wanted[q.QuotaEntity], q.Limits)
	}
	for entity, now := range c.have.Quotas {
		if entity.User != "" && entity.User != defaultEntity && c.prunes(entity.User) {
			if wanted[entity] == nil {
				wanted[entity] = map[string]*float64{}
			}
			removeOthers(wanted[entity], now)
		}
	}
	for _, entity := range sorting.Collect(maps.Keys(wanted), compareEntities) {
		if change := compareQuota(entity, wanted[entity], c.have.Quotas[entity]); len(change.Limits) > 0 {
			c.plan.Quotas = append(c.plan.Quotas, change)
		}
	}
}

func compareEntities(a, b QuotaEntity) int {
	return cmp.Or(cmp.Compare(a.IP, b.IP), cmp.Compare(a.User, b.User), cmp.Compare(a.ClientID, b.ClientID))
}

// removeOthers wants none of the limits that are there and not named.
func removeOthers(want map[string]*float64, have map[string]float64) {
	for key := range have {
		if _, named := want[key]; !named {
			want[key] = nil
		}
	}
}

func compareQuota(of QuotaEntity, want map[string]*float64, have map[string]float64) QuotaChange {
	c := QuotaChange{Action: Change, QuotaEntity: of, Limits: []LimitChange{}}
	left := len(have)
	for _, key := range slices.Sorted(maps.Keys(want)) {
		one := LimitChange{Key: key, To: want[key]}
		if now, set := have[key]; set {
			one.From = &now
		}
		if one.From == nil && one.To == nil || one.From != nil && one.To != nil && *one.From == *one.To {
			continue
		}
		if one.To == nil {
			left--
		} else if one.From == nil {
			left++
		}
		c.Limits = append(c.Limits, one)
	}
	switch {
	case len(have) == 0:
		c.Action = Create
	case left == 0:
		c.Action = Delete
	}
	return c
}
