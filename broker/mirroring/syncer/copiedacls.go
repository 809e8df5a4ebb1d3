package syncer

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/internal/rpc"
	"kvorum/broker/mirroring/syncer/core"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/mirrorstate"
	"kvorum/protocol/errcode"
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
	if withheld := lackingACLs(others, source, local); len(withheld) > 0 {
		p.findings.Add(mirror.ACLNotCopied, "", "The ACLs of these groups are not copied: %s. In each case, %v.", core.QuoteAll(withheld), errNotOwned)
	}
	return owned
}

// reportAbsentGroups names the selected groups that have literal ACLs at the source but no offsets, as the group of a monthly job has. Their applications
// would be denied after a promotion.
func (p *pass) reportAbsentGroups(source, local []core.ACL) {
	if p.request == nil || p.sourceGroups == nil {
		return
	}
	var absent []core.Resource
	selects := mirrorstate.Selector(p.def.Groups, p.def.ExcludeGroups)
	for name := range core.GroupDigests(source) {
		if g := p.sourceGroups[name]; selects(name) && (g == nil || g.err == nil && len(g.offsets) == 0 && !g.elsewhere) {
			absent = append(absent, core.Resource{Type: kmsg.ACLResourceTypeGroup, Name: name})
		}
	}
	if names := lackingACLs(absent, source, local); len(names) > 0 {
		p.findings.Add(mirror.GroupNotAtSource, "", "The ACLs of these groups are not copied, because the groups have no offsets at the source: %s. If their "+
			"applications will run in this cluster, create the ACLs here.", core.QuoteAll(names))
	}
}

// lackingACLs returns the names of the groups that lack some of the source's ACLs.
func lackingACLs(groups []core.Resource, source, local []core.ACL) []string {
	return slices.Collect(maps.Keys(core.GroupDigests(core.PlanACLs(groups, source, local, new(core.Findings)))))
}

// recordCopiedACLs adds the missing ACLs to the entries of their topics and groups, and returns the ACLs to create. It also removes the ACLs that have been
// deleted from the entries.
func (p *pass) recordCopiedACLs(ctx context.Context, missing, local []core.ACL) ([]core.ACL, error) {
	if len(missing) == 0 && len(p.entriesWith(nil, local))+len(p.topicACLsWith(nil, local)) == 0 {
		return nil, nil
	}
	// The image may lack the ACLs of the previous pass, and the controller would attribute their second creation to an operator.
	limited, cancel := context.WithTimeout(ctx, controllerTimeout)
	defer cancel()
	if err := p.cfg.Confirm(limited); err != nil {
		return nil, fmt.Errorf("read the ACLs of this cluster: %w", err)
	}
	p.loadEntries()
	local = localACLs(p.syncer.view().image)
	exists := setOf(local)
	missing = slices.DeleteFunc(missing, func(a core.ACL) bool { return exists[a] })
	if err := p.storeTopicACLs(ctx, p.topicACLsWith(missing, local)); errcode.CodeOf(err) == errcode.InvalidRequest {
		p.findings.Add(mirror.ACLNotCopied, "", "New ALLOW ACLs of topics are not copied, because their revocation could not be followed. If the controllers "+
			"are being upgraded, complete that. The active controller has responded: %q", err)
		missing = slices.DeleteFunc(missing, func(a core.ACL) bool { return a.Type == kmsg.ACLResourceTypeTopic && !a.Denies() })
	} else if err != nil {
		return nil, err
	}
	return missing, p.storeEntries(ctx, p.entriesWith(missing, local), nil)
}

// nextDigests returns the digests for an entry that lists the added ACLs, and otherwise only retained ones.
func nextDigests(listed, added, retained []string) []string {
	next := append(slices.DeleteFunc(slices.Clone(listed), func(digest string) bool { return !slices.Contains(retained, digest) }), added...)
	return next[:min(len(next), mirror.MaxCopiedACLs)]
}

// topicACLsWith is like entriesWith for the topics that are being mirrored.
func (p *pass) topicACLsWith(added, retained []core.ACL) map[kafka.TopicID][]string {
	add, retain := core.Digests(added, kmsg.ACLResourceTypeTopic), core.Digests(retained, kmsg.ACLResourceTypeTopic)
	v, changed := p.syncer.view(), map[kafka.TopicID][]string{}
	for id, entry := range v.state.Topics {
		if t := v.image.Topic(id); t != nil && entry.Mirror == p.name && entry.Phase == mirror.Mirroring {
			if next := nextDigests(entry.ACLs, add[t.Name], retain[t.Name]); !slices.Equal(next, entry.ACLs) {
				changed[id] = next
			}
		}
	}
	return changed
}

func (p *pass) storeTopicACLs(ctx context.Context, digests map[kafka.TopicID][]string) error {
	ctx, cancel := context.WithTimeout(ctx, controllerTimeout)
	defer cancel()
	for ids := range slices.Chunk(slices.Collect(maps.Keys(digests)), mirror.MaxGroupsReported) {
		r := mirror.Report{Mirror: p.name, TopicACLs: map[kafka.TopicID][]string{}}
		for _, id := range ids {
			r.TopicACLs[id] = digests[id]
		}
		if _, err := rpc.ReportMirror(ctx, p.cfg.Controller, r); err != nil {
			return fmt.Errorf("report the copied ACLs to the controller: %w", err)
		}
	}
	return nil
}

// revocable returns the predicate for the copies that follow a revocation at the source. Once a topic is promoted, a group may belong to an application that
// has moved, so only the groups that still consume at the source count.
func (p *pass) revocable(v view, consuming []core.Resource) func(core.ACL) bool {
	cutOver, atSource := p.hasCutOver(v.state), setOf(consuming)
	return func(a core.ACL) bool {
		var listed []string
		switch {
		case a.Prefixed:
		case a.Type == kmsg.ACLResourceTypeTopic:
			if t, mirroring := v.mirroring(p.name, a.Name); mirroring {
				listed = t.ACLs
			}
		case a.Type == kmsg.ACLResourceTypeGroup && (!cutOver || atSource[a.Resource]):
			listed = p.entries[a.Name].ACLs
		}
		return len(listed) > 0 && slices.Contains(listed, a.Digest())
	}
}

// revokeACLs deletes the copies with one permission that the source's ACLs no longer justify.
func (p *pass) revokeACLs(ctx context.Context, source []core.ACL, consuming []core.Resource, permission kmsg.ACLPermissionType) error {
	return p.deleteACLs(ctx, func(v view) ([]core.ACL, error) {
		revoked := core.RevokedACLs(source, localACLs(v.image), p.revocable(v, consuming))
		return slices.DeleteFunc(revoked, func(a core.ACL) bool { return a.Permission != permission }), nil
	})
}

// entriesWith returns the entries that change if they list the added ACLs, and otherwise only retained ACLs.
func (p *pass) entriesWith(added, retained []core.ACL) (changed []mirror.GroupEntry) {
	add, retain := core.GroupDigests(added), core.GroupDigests(retained)
	for name, entry := range p.entries {
		if next := nextDigests(entry.ACLs, add[name], retain[name]); !slices.Equal(next, entry.ACLs) {
			entry.ACLs = next
			changed = append(changed, entry)
		}
	}
	return changed
}

// withdrawACLs deletes the copied ALLOW ACLs of the groups that a local application has started to use. If a topic is promoted or the group consumes a
// mirror topic here, that application may be the migrated one, which needs the ACLs. They are then only reported.
func (p *pass) withdrawACLs(ctx context.Context, copies []*groupCopy) error {
	var names, retained []string
	var updated []mirror.GroupEntry
	cutOver := p.hasCutOver(p.syncer.view().state)
	for _, c := range copies {
		state := core.GroupState{Name: c.source.name, Source: c.source.offsets, Destination: c.destination.offsets}
		switch entry := p.entries[state.Name]; {
		case !c.local.Unrelated || len(entry.ACLs) == 0:
		case cutOver, c.destination.err != nil, p.ledger.MayHaveConsumed(state):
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
	if err := p.deleteCopiedACLs(ctx, names, true); err != nil {
		return fmt.Errorf("delete the copied ACLs of this cluster's own groups: %w", explainLocal(err))
	}
	return p.storeEntries(ctx, updated, nil)
}

// guardACLs withdraws ACLs while no pass does, because the mirror is paused or failing. When all topics are promoted, it leaves the ACLs to the migrated
// applications, so that they remain if the mirror gains another topic later.
func (w *worker) guardACLs(ctx context.Context, def *definition) {
	w.mu.Lock()
	mirroring, failing := w.mirroring > 0, w.latest.Error != ""
	w.mu.Unlock()
	p := &pass{worker: w, cfg: &w.syncer.cfg, def: def}
	if mirroring && !failing && !def.Paused || p.cfg.ControllerSilence() > maxControllerSilence {
		return
	}
	defer w.local.endPass()
	limited, cancel := context.WithTimeoutCause(ctx, passTimeout, errPassTimeout)
	defer cancel()
	p.loadEntries()
	var err error
	if cleared := p.entriesWith(nil, nil); mirroring {
		var copies []*groupCopy
		for _, e := range cleared {
			copies = append(copies, &groupCopy{source: &group{name: e.Name}, destination: &group{name: e.Name, share: e.Share}})
		}
		p.readDestination(limited, copies)
		err = p.withdrawACLs(limited, copies)
	} else {
		err = p.storeEntries(limited, cleared, nil)
	}
	if err != nil && ctx.Err() == nil {
		w.log.Warn("failed to update the copied ACLs of groups", "error", err)
	}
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

// deleteCopiedACLs deletes the ACLs that the entries of the groups list. Groups that are in use retain their DENY ACLs, because a wildcard here may allow
// what they deny.
func (p *pass) deleteCopiedACLs(ctx context.Context, groups []string, inUse bool) error {
	if !slices.ContainsFunc(groups, func(name string) bool { return len(p.entries[name].ACLs) > 0 }) {
		return nil
	}
	released := setOf(groups)
	return p.deleteACLs(ctx, func(v view) ([]core.ACL, error) {
		if inUse && p.hasCutOver(v.state) {
			return nil, errSuperseded
		}
		return core.DeletableACLs(localACLs(v.image), func(a core.ACL) bool {
			return a.Type == kmsg.ACLResourceTypeGroup && !a.Prefixed && released[a.Name] && (!inUse || !a.Denies()) &&
				slices.Contains(p.entries[a.Name].ACLs, a.Digest())
		}), nil
	})
}

// deleteACLs deletes the literal ACLs that choose selects in a confirmed view. An operator may have created some of the copies too, or promoted the mirror.
func (p *pass) deleteACLs(ctx context.Context, choose func(view) ([]core.ACL, error)) error {
	ctx, cancel := context.WithTimeout(ctx, controllerTimeout)
	defer cancel()
	if err := p.cfg.Confirm(ctx); err != nil {
		return err
	}
	p.loadEntries()
	v := p.syncer.view()
	if m := v.state.Mirrors[p.name]; m.Ended || m.CreatedMs != p.createdMs {
		return errSuperseded
	}
	acls, err := choose(v)
	if err != nil {
		return err
	}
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
			err = cmp.Or(err, rpc.Error(result.ErrorCode, result.ErrorMessage))
		}
		if err != nil {
			return err
		}
	}
	return nil
}
