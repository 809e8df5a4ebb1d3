package syncer

import (
	"context"
	"fmt"
	"slices"
	"time"

	"kvorum/broker/mirroring/syncer/core"
	"kvorum/metadatalog/mirrorstate"
	"kvorum/metadatalog/statetable"
	"kvorum/protocol/mirror"
)

// inspectGroups finds out what a planned mirror would not copy of the selected groups.
func (c *check) inspectGroups(ctx context.Context, groups []*group) {
	for _, g := range groups {
		if !g.listed && (g.err != nil || g.presence() != core.Presence{}) {
			c.scope.SourceGroups = append(c.scope.SourceGroups, g.name)
		}
		if g.share && len(g.offsets) > 0 {
			c.scope.ShareGroups = append(c.scope.ShareGroups, g.name)
		}
	}
	c.copied = slices.DeleteFunc(slices.Clone(groups), func(g *group) bool { return len(g.offsets) == 0 })
	c.readGroupConfigs(ctx, c.copied)
	reportGroupConfigs(c.copied, &c.findings)
}

// localNamesakes returns the groups whose names this cluster uses for groups that the mirror does not own.
func (s *Syncer) localNamesakes(ctx context.Context, v view, name string, groups []*group) (names []string, err error) {
	if len(groups) == 0 {
		return nil, nil
	}
	stored, _ := mirrorstate.Groups.Read(v.image, statetable.Contents[string, mirror.GroupEntry]{})
	entries, selected := entriesOf(stored, name, v.state.Mirrors[name]), indexGroups(groups)
	local := newClient(s.cfg.Dial, maxLocalGroups)
	defer local.close()
	listed, err := local.awaitGroups(ctx, time.Second, s.cfg.localBrokers(v), func(name string) bool { return selected[name] != nil && !entries[name].Owned })
	if err != nil {
		return nil, fmt.Errorf("list the groups of this cluster: %w", err)
	}
	for _, g := range listed {
		names = append(names, g.name)
	}
	return names, nil
}
