package syncer

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/mirroring/syncer/core"
	"kvorum/metadatalog/mirrorstate"
	"kvorum/protocol/mirror"
)

// aclGroups returns the groups that receive ACLs, and reports the ACLs that are withheld from the destination's own groups.
func (p *pass) aclGroups(source, local []core.ACL) (owned []core.Resource) {
	var others []core.Resource
	for _, c := range p.copies {
		switch r := (core.Resource{Type: kmsg.ACLResourceTypeGroup, Name: c.source.name}); {
		case c.deferred || len(c.source.offsets) == 0:
		case !c.owned:
			others = append(others, r)
		case c.localErr == nil && !c.local.Members:
			owned = append(owned, r)
		}
	}
	withheld := map[string]bool{}
	for _, a := range core.PlanACLs(others, source, local, new(core.Findings)) {
		withheld[a.Name] = true
	}
	if len(withheld) > 0 {
		p.findings.Add(mirror.ACLNotCopied, "", "The ACLs of these groups are not copied: %s. In each case, %v.",
			core.QuoteAll(slices.Collect(maps.Keys(withheld))), p.notOwned())
	}
	return owned
}

// recordDerivedACLs adds the missing ACLs that stand for a wildcard or a prefix to the entries of their groups. It must precede their creation.
func (p *pass) recordDerivedACLs(ctx context.Context, missing, source []core.ACL) error {
	literal, updated := setOf(source), map[string]mirror.GroupEntry{}
	for _, a := range missing {
		entry, found := updated[a.Name]
		if !found {
			entry = p.entries[a.Name]
		}
		if a.Type == kmsg.ACLResourceTypeGroup && !literal[a] && len(entry.ACLs) < mirror.MaxGroupACLs && !slices.Contains(entry.ACLs, a.Digest()) {
			entry.ACLs = append(slices.Clip(entry.ACLs), a.Digest())
			updated[a.Name] = entry
		}
	}
	return p.storeEntries(ctx, slices.Collect(maps.Values(updated)), nil)
}

// withdrawACLs deletes the derived ALLOW ACLs of the groups that a local application has started to use. Once a topic is promoted, that application may
// be the migrated one, which needs the ACLs. They are then only reported.
func (p *pass) withdrawACLs(ctx context.Context, copies []*groupCopy) error {
	var names, retained []string
	var updated []mirror.GroupEntry
	cutOver := p.hasCutOver(p.syncer.view().state)
	for _, c := range copies {
		switch entry := p.entries[c.source.name]; {
		case !c.local.Unrelated || len(entry.ACLs) == 0:
		case cutOver:
			retained = append(retained, entry.Name)
		default:
			entry.ACLs = nil
			names, updated = append(names, entry.Name), append(updated, entry)
		}
	}
	if len(retained) > 0 {
		p.findings.Add(mirror.ACLNotAtSource, "", "These groups have mirrored ACLs, and now also consume this cluster's own topics: %s. If they are not the "+
			"migrated applications, delete the ACLs.", core.QuoteAll(retained))
	}
	if err := p.deleteDerivedACLs(ctx, names, true); err != nil {
		return fmt.Errorf("delete the copied ACLs of this cluster's own groups: %w", explainLocal(err))
	}
	return p.storeEntries(ctx, updated, nil)
}

// hasCutOver reports whether the promotion of one of the mirror's topics has begun.
func (p *pass) hasCutOver(s mirrorstate.State) bool {
	for _, t := range s.Topics {
		if t.Mirror == p.name && t.Phase != mirror.Mirroring {
			return true
		}
	}
	return false
}

// deleteDerivedACLs deletes the ACLs that the entries of the groups list. Groups that are in use retain their DENY ACLs, because a wildcard here may allow
// what they deny.
func (p *pass) deleteDerivedACLs(ctx context.Context, groups []string, inUse bool) error {
	if !slices.ContainsFunc(groups, func(name string) bool { return len(p.entries[name].ACLs) > 0 }) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, controllerTimeout)
	defer cancel()
	if err := p.cfg.Confirm(ctx); err != nil {
		return err
	}
	v, released := p.syncer.view(), setOf(groups)
	if m := v.state.Mirrors[p.name]; m.Ended || m.CreatedMs != p.createdMs || inUse && p.hasCutOver(v.state) {
		return errSuperseded
	}
	acls := core.DeletableACLs(localACLs(v.image), func(a core.ACL) bool {
		return a.Type == kmsg.ACLResourceTypeGroup && !a.Prefixed && released[a.Name] && (!inUse || !a.Denies()) &&
			slices.Contains(p.entries[a.Name].ACLs, a.Digest())
	})
	for chunk := range slices.Chunk(acls, aclsPerRequest) {
		req := kmsg.NewPtrDeleteACLsRequest()
		for _, a := range chunk {
			req.Filters = append(req.Filters, kmsg.DeleteACLsRequestFilter{
				ResourceType: a.Type, ResourceName: &a.Name, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
				Principal: &a.Principal, Host: &a.Host, Operation: a.Operation, PermissionType: a.Permission,
			})
		}
		body, err := p.cfg.Controller(ctx, req)
		if err != nil {
			return err
		}
		for _, result := range body.(*kmsg.DeleteACLsResponse).Results {
			err = cmp.Or(err, responseError(result.ErrorCode, result.ErrorMessage))
		}
		if err != nil {
			return err
		}
	}
	return nil
}
