package syncer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"kvorum/broker/internal/rpc"
	"kvorum/broker/mirroring/syncer/core"
	"kvorum/metadatalog/mirrorstate"
	"kvorum/metadatalog/statetable"
	"kvorum/protocol/mirror"
)

func entriesOf(stored statetable.Contents[string, mirror.GroupEntry], name string, m mirror.Mirror) map[string]mirror.GroupEntry {
	entries, prefix := map[string]mirror.GroupEntry{}, mirrorstate.GroupPrefix(name, m)
	for _, e := range stored.Entries {
		if strings.HasPrefix(e.Key, prefix) {
			entries[e.Value.Name] = e.Value
		}
	}
	return entries
}

// lastAdoption returns when a reversal last added one of the topics, or 0.
func (p *pass) lastAdoption(topics []string) (ms int64) {
	v := p.syncer.view()
	for _, name := range topics {
		if t, mirroring := v.mirroring(p.name, name); mirroring && t.Round > 0 {
			ms = max(ms, t.SinceMs)
		}
	}
	return ms
}

// loadEntries reads the mirror's group entries from the latest image.
func (p *pass) loadEntries() {
	p.storedGroups, _ = mirrorstate.Groups.Read(p.syncer.view().image, p.storedGroups)
	p.entries = entriesOf(p.storedGroups, p.name, p.def.Mirror)
	switch marker, examined := p.entries[""]; {
	case examined && marker.AdoptedMs >= p.adoptedMs:
		p.inheritance = core.InheritNone
	case p.def.ReversalOf != 0 || p.adoptedMs != 0:
		p.inheritance = core.InheritOriginals
	default:
		p.inheritance = core.InheritCopies
	}
	delete(p.entries, "")
}

// storeEntries changes group entries, and loads what the controller has stored.
func (p *pass) storeEntries(ctx context.Context, store []mirror.GroupEntry, forget []string) error {
	var reports []mirror.Report
	for some := range slices.Chunk(forget, mirror.MaxGroupsReported) {
		reports = append(reports, mirror.Report{Mirror: p.name, ForgetGroups: some})
	}
	for some := range slices.Chunk(store, mirror.MaxGroupsReported) {
		reports = append(reports, mirror.Report{Mirror: p.name, Groups: some})
	}
	if len(reports) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, controllerTimeout)
	defer cancel()
	for _, r := range reports {
		if _, err := rpc.ReportMirror(ctx, p.cfg.Controller, r); err != nil {
			return fmt.Errorf("report the source's groups to the controller: %w", err)
		}
	}
	if err := p.cfg.Confirm(ctx); err != nil {
		return fmt.Errorf("read the mirror's groups from the metadata log: %w", err)
	}
	p.loadEntries()
	return nil
}

// knownGroups returns the groups to read even if the source does not list them. Until the mirror has examined the destination's groups, they include
// every group that has offsets in its topics here. If the result may be incomplete, knownGroups returns it along with an error.
func (p *pass) knownGroups(ctx context.Context, topics []string) ([]*group, error) {
	var known []*group
	for name, e := range p.entries {
		known = append(known, &group{name: name, share: e.Share, usesConfigs: e.Share || len(e.Configs) > 0})
	}
	for name := range p.ledger {
		known = append(known, &group{name: name})
	}
	selects := mirrorstate.Selector(p.def.Groups, p.def.ExcludeGroups)
	configsErr := p.expireGroupConfigs(ctx, selects)
	var err error
	if p.inheritance != core.InheritNone {
		reader := &offsetReader{client: p.local, brokers: p.cfg.localBrokers(p.syncer.view()), topics: setOf(topics), budget: p.retryBudget()}
		var local []*group
		if local, err = p.local.awaitGroups(ctx, reader.budget, reader.brokers, selects); errors.Is(err, errTooManyGroups) {
			err = nil // The limit concerns the source's groups, and these may all be unrelated.
		} else if err != nil {
			err = fmt.Errorf("list the groups of this cluster: %w", err)
		}
		reader.read(ctx, local)
		for _, g := range local {
			if len(g.offsets) > 0 || g.err != nil {
				known = append(known, &group{name: g.name, share: g.share, usesConfigs: g.share, guessed: true})
			}
		}
	}
	for _, name := range p.remote.groupConfigs.configured {
		known = append(known, &group{name: name, guessed: true})
	}
	return known, cmp.Or(err, configsErr)
}

// recordGroups stores an entry for each group before anything is written to it, because the mirror's copy could not be told from a local group afterward.
// complete is true if copies has all groups of the source.
func (p *pass) recordGroups(ctx context.Context, copies []*groupCopy, complete bool) error {
	var store []mirror.GroupEntry
	var unrecorded []string
	capacity := mirror.MaxGroupEntries - 1 - len(p.entries)
	for _, c := range copies {
		old, recorded := p.entries[c.source.name]
		switch {
		case !c.source.hasState() && (p.inheritance != core.InheritOriginals || !c.local.Mirrored):
			complete = complete && (c.source.err == nil || isDenied(c.source) || c.localErr == nil && !c.local.Mirrored)
		case c.localErr != nil:
			complete = false
		case !recorded && (capacity <= 0 || !core.Recordable(c.source.name)):
			unrecorded = append(unrecorded, c.source.name)
		default:
			if !recorded {
				capacity--
			}
			if next := p.nextEntry(c); !reflect.DeepEqual(next, old) {
				store = append(store, next)
			}
		}
	}
	if complete && p.inheritance != core.InheritNone {
		store = append(store, mirror.GroupEntry{AdoptedMs: p.adoptedMs})
	}
	if len(unrecorded) > 0 {
		p.findings.Add(mirror.LimitExceeded, "", "Only the offsets of these groups are copied, and only while the source lists them: %s. A mirror remembers "+
			"%d groups, with IDs of 1 to %d bytes. Narrow the group pattern.", core.QuoteAll(unrecorded), mirror.MaxGroupEntries, mirror.MaxGroupNameBytes)
	}
	err := p.storeEntries(ctx, store, nil)
	for _, c := range copies {
		c.assess(p.entries[c.source.name], err)
	}
	return err
}

func (p *pass) nextEntry(c *groupCopy) mirror.GroupEntry {
	old, recorded := p.entries[c.source.name]
	e := p.inheritance.Claim(old, recorded, c.local)
	e.Name, e.Share = c.source.name, c.source.share
	if e.Owned && !old.Owned && p.inheritance == core.InheritOriginals { // The group's configs were copied to the source, which may have deleted some since.
		e.Configs, _ = core.SupportedGroupConfigs(localGroupConfigs(p.syncer.view().image, e.Name))
	}
	return e
}

// errNotOwned explains why a group receives no configs or ACLs.
var errNotOwned = errors.New("this cluster has its own group with that name; configure it here if it is the same application, " +
	"or else exclude it from the mirror")

// deselected returns the groups that have entries and that the patterns no longer select.
func (p *pass) deselected() (copies []*groupCopy) {
	selects := mirrorstate.Selector(p.def.Groups, p.def.ExcludeGroups)
	for name, e := range p.entries {
		if !selects(name) {
			copies = append(copies, &groupCopy{source: &group{name: name}, destination: &group{name: name, share: e.Share}})
		}
	}
	return copies
}

// assess decides what this pass may write to the group. storeErr is why its entry may be outdated.
func (c *groupCopy) assess(entry mirror.GroupEntry, storeErr error) {
	c.owned = entry.Owned && !c.local.Unrelated
	err := c.destination.err
	if !entry.Owned {
		err = cmp.Or(c.localErr, storeErr)
	}
	switch c.deferred = err != nil; {
	case err == nil && entry.LocalOffsets:
		c.needsOperator = true
		c.status.Skipped = "this cluster's own group with that name has offsets in the mirror topics; delete them here, or exclude the group"
	case err == nil || c.source.err != nil:
	case c.local.Members: // The transactions of a member can keep the offsets from being read.
		c.status.Skipped = core.HasMembers
	default:
		c.failed("cannot read the group in this cluster: %v", explainLocal(err))
	}
}

// pruneEntries disposes of the groups that are no longer selected, or for which the source has nothing left.
func (p *pass) pruneEntries(ctx context.Context) error {
	deselected := p.deselected()
	p.readDestination(ctx, deselected)
	idle := slices.Concat(p.departed, deselected)
	if err := p.withdrawACLs(ctx, idle); err != nil {
		return err
	}
	var forget, released, stale []string
	cutOver := p.hasCutOver(p.syncer.view().state)
	for i, c := range idle {
		if _, recorded := p.entries[c.source.name]; !recorded || c.localErr != nil {
			continue
		}
		if c.local.Mirrored && i < len(p.departed) {
			stale = append(stale, c.source.name)
		}
		switch core.Dispose(c.source.presence(), c.local, cutOver, len(p.entries) >= mirror.MaxGroupEntries-1) {
		case core.ForgetEntry:
			forget = append(forget, c.source.name)
		case core.ReleaseName:
			released = append(released, c.source.name)
		}
	}
	if len(stale) > 0 && p.request != nil {
		p.findings.Add(mirror.GroupNotAtSource, "", "The source no longer reports offsets for these groups: %s. They would continue here from the offsets "+
			"that were copied last. If they were deleted at the source, delete them here.", core.QuoteAll(stale))
	}
	if err := p.deleteCopiedACLs(ctx, released, false); err != nil {
		return fmt.Errorf("delete the copied ACLs of groups that no longer exist: %w", explainLocal(err))
	}
	return p.storeEntries(ctx, nil, append(forget, released...))
}
