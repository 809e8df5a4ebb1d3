package declared

import (
	"cmp"
	"maps"
	"slices"
)

// QuotaChange is a change to the quotas of an entity.
type QuotaChange struct {
	Action Action `json:"action"`
	QuotaEntity
	Limits []LimitChange `json:"limits"` // sorted by key
}

// LimitChange is the old and new value of a quota limit. nil means no limit.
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
	for _, entity := range slices.SortedFunc(maps.Keys(wanted), compareEntities) {
		if change := compareQuota(entity, wanted[entity], c.have.Quotas[entity]); len(change.Limits) > 0 {
			c.plan.Quotas = append(c.plan.Quotas, change)
		}
	}
}

func compareEntities(a, b QuotaEntity) int {
	return cmp.Or(cmp.Compare(a.IP, b.IP), cmp.Compare(a.User, b.User), cmp.Compare(a.ClientID, b.ClientID))
}

// removeOthers marks for removal every limit that is in have but not in want.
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
		limit := LimitChange{Key: key, To: want[key]}
		if now, set := have[key]; set {
			limit.From = &now
		}
		if limit.From == nil && limit.To == nil || limit.From != nil && limit.To != nil && *limit.From == *limit.To {
			continue
		}
		if limit.To == nil {
			left--
		} else if limit.From == nil {
			left++
		}
		c.Limits = append(c.Limits, limit)
	}
	switch {
	case len(have) == 0:
		c.Action = Create
	case left == 0:
		c.Action = Delete
	}
	return c
}
