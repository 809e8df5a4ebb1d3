package security

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/connection"
	"kvorum/admin/internal/brokererror"
	"kvorum/admin/internal/conn"
	"kvorum/metadatalog/record"
)

// DefaultQuota is the entity name for all users, client IDs or IP addresses without a quota of their own.
const DefaultQuota = "<default>"

// QuotaEntity is the subject of a quota: a user, a client ID, both, or an IP address. Any field may be DefaultQuota.
type QuotaEntity struct {
	User     string `json:"user,omitempty"`
	ClientID string `json:"client_id,omitempty"`
	IP       string `json:"ip,omitempty"`
}

// Quota holds the limits of an entity, keyed by quota name.
type Quota struct {
	QuotaEntity
	Limits map[string]float64 `json:"limits"`
}

// parts returns the non-empty fields as Kafka entity components.
func (e QuotaEntity) parts() []kadm.ClientQuotaEntityComponent {
	var parts []kadm.ClientQuotaEntityComponent
	for _, p := range []struct{ kind, name string }{{record.QuotaUser, e.User}, {record.QuotaClientID, e.ClientID}, {record.QuotaIP, e.IP}} {
		switch p.name {
		case "":
		case DefaultQuota:
			parts = append(parts, kadm.ClientQuotaEntityComponent{Type: p.kind})
		default:
			parts = append(parts, kadm.ClientQuotaEntityComponent{Type: p.kind, Name: &p.name})
		}
	}
	return parts
}

// String describes the entity, as in "user alice, default client-id".
func (e QuotaEntity) String() string {
	var names []string
	for _, p := range e.parts() {
		if p.Name == nil {
			names = append(names, "default "+p.Type)
		} else {
			names = append(names, p.Type+" "+*p.Name)
		}
	}
	return strings.Join(names, ", ")
}

// Quotas returns the quotas whose entity matches every non-empty field of the filter. An empty filter matches all quotas.
func Quotas(ctx context.Context, cl connection.Cluster, of QuotaEntity) ([]Quota, error) {
	c := conn.Of(cl)
	var wanted []kadm.DescribeClientQuotaComponent
	for _, p := range of.parts() {
		one := kadm.DescribeClientQuotaComponent{Type: p.Type, MatchType: kmsg.QuotasMatchTypeDefault, MatchName: p.Name}
		if p.Name != nil {
			one.MatchType = kmsg.QuotasMatchTypeExact
		}
		wanted = append(wanted, one)
	}
	ctx, cancel := c.Within(ctx)
	defer cancel()
	described, err := c.Admin.DescribeClientQuotas(ctx, false, wanted)
	if err != nil {
		return nil, fmt.Errorf("list quotas: %w", err)
	}
	quotas := []Quota{}
	for _, d := range described {
		q := Quota{Limits: map[string]float64{}}
		fields := map[string]*string{record.QuotaUser: &q.User, record.QuotaClientID: &q.ClientID, record.QuotaIP: &q.IP}
		for _, p := range d.Entity {
			if field := fields[p.Type]; field != nil {
				*field = cmp.Or(conn.OrEmpty(p.Name), DefaultQuota)
			}
		}
		for _, v := range d.Values {
			q.Limits[v.Key] = v.Value
		}
		quotas = append(quotas, q)
	}
	slices.SortFunc(quotas, func(a, b Quota) int {
		return cmp.Or(cmp.Compare(a.IP, b.IP), cmp.Compare(a.User, b.User), cmp.Compare(a.ClientID, b.ClientID))
	})
	return quotas, nil
}

// AlterQuota sets and removes limits of an entity. If dryRun is set, it only validates the change.
func AlterQuota(ctx context.Context, cl connection.Cluster, of QuotaEntity, set map[string]float64, remove []string, dryRun bool) error {
	c := conn.Of(cl)
	entry := kadm.AlterClientQuotaEntry{Entity: of.parts()}
	for _, key := range slices.Sorted(maps.Keys(set)) {
		entry.Ops = append(entry.Ops, kadm.AlterClientQuotaOp{Key: key, Value: set[key]})
	}
	for _, key := range remove {
		entry.Ops = append(entry.Ops, kadm.AlterClientQuotaOp{Key: key, Remove: true})
	}
	alter := c.Admin.AlterClientQuotas
	if dryRun {
		alter = c.Admin.ValidateAlterClientQuotas
	}
	ctx, cancel := c.Within(ctx)
	defer cancel()
	responses, err := alter(ctx, []kadm.AlterClientQuotaEntry{entry})
	if err != nil {
		return fmt.Errorf("alter the quota of %s: %w", of, err)
	}
	var failed []error
	for _, a := range responses {
		if a.Err != nil {
			failed = append(failed, fmt.Errorf("alter the quota of %s: %w", of, brokererror.WithMessage(a.Err, a.ErrMessage)))
		}
	}
	return errors.Join(failed...)
}
