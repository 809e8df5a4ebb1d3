package core

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"kvorum/config"
	"kvorum/metadatalog/mirrorstate"
	"kvorum/protocol/mirror"
)

// Scope is what a preflight has found inside and outside a mirror's patterns.
type Scope struct {
	mirror.Settings
	// SourceTopics and SourceGroups hold the names that the source discloses, whether or not they are selected.
	SourceTopics, SourceGroups []string
	// ShareGroups holds the selected share groups, and LocalGroups holds the selected groups whose names the destination uses for its own groups.
	ShareGroups, LocalGroups []string
	// LocalConfigs holds the topics on which the source sets each config that a mirror does not follow.
	LocalConfigs map[string][]string
}

// AddConfigs notes the configs of a topic that kvorum supports and a mirror does not follow.
func (s *Scope) AddConfigs(topic string, configs SourceConfigs) {
	if s.LocalConfigs == nil {
		s.LocalConfigs = map[string][]string{}
	}
	for name, c := range configs {
		if _, known := config.Lookup(config.ScopeTopic, name); known && c.Override && !slices.Contains(followed, name) {
			s.LocalConfigs[name] = append(s.LocalConfigs[name], topic)
		}
	}
}

func matching(names []string, selects func(string) bool) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !selects(name) })
}

// Matched describes what each pattern other than Topics selects, if it selects anything.
func (s *Scope) Matched() (all []string) {
	add := func(flag, pattern, excluded string, names []string) {
		if found := matching(names, mirrorstate.Selector(pattern, excluded)); pattern != "" && len(found) > 0 {
			all = append(all, fmt.Sprintf("--%s %s selects %s", flag, quote(pattern), QuoteAll(found)))
		}
	}
	add("exclude-topics", s.ExcludeTopics, "", s.SourceTopics)
	add("follow-log-start", s.FollowLogStart, "", matching(s.SourceTopics, mirrorstate.Selector(s.Topics, s.ExcludeTopics)))
	add("groups", s.Groups, s.ExcludeGroups, s.SourceGroups)
	add("exclude-groups", s.ExcludeGroups, "", s.SourceGroups)
	return all
}

// Unmatched describes each pattern that selects nothing, and each name in a pattern that the source does not have. The client reports a mirror without
// any topic itself.
func (s *Scope) Unmatched() (all []string) {
	check := func(flag, noun, pattern, excluded string, names []string) {
		selects := mirrorstate.Selector(pattern, excluded)
		found := matching(names, selects)
		missing := matching(Named(pattern, selects), func(name string) bool { return !slices.ContainsFunc(found, mirrorstate.Selector(name, "")) })
		var hint string
		if strings.Contains(pattern, ",") {
			hint = "; the pattern is a regular expression, so separate names with | instead of commas"
		}
		if pattern != "" && len(found) == 0 {
			all = append(all, fmt.Sprintf("--%s %s selects no %s of the source%s", flag, quote(pattern), noun, hint))
		} else if len(missing) > 0 {
			all = append(all, fmt.Sprintf("--%s selects no %s named %s%s", flag, noun, QuoteAll(missing), hint))
		}
	}
	topics := matching(s.SourceTopics, mirrorstate.Selector(s.Topics, s.ExcludeTopics))
	if len(topics) > 0 {
		check("topics", "topic", s.Topics, s.ExcludeTopics, topics)
	}
	check("exclude-topics", "topic", s.ExcludeTopics, "", s.SourceTopics)
	check("follow-log-start", "mirrored topic", s.FollowLogStart, "", topics)
	if s.Groups != "" {
		check("groups", "group", s.Groups, s.ExcludeGroups, s.SourceGroups)
		check("exclude-groups", "group", s.ExcludeGroups, "", s.SourceGroups)
	}
	return all
}

// NotCopied describes the differences that an application or an operator can observe after a promotion.
func (s *Scope) NotCopied() []string {
	all := []string{
		"Users, delegation tokens, quotas, transactional IDs and producer sessions",
		"Broker configs, including the defaults of group configs and of min.insync.replicas",
		"The cluster ID, topic IDs, leader epochs and replica assignments",
		"Deletions of topics, groups and group offsets, and of records in topics that --follow-log-start does not select",
	}
	add := func(format string, names []string) {
		if len(names) > 0 {
			all = append(all, fmt.Sprintf(format, QuoteAll(names)))
		}
	}
	if s.ACLs {
		all = append(all, "ACLs on anything other than the mirrored topics and the groups that have offsets in them")
	} else {
		all = append(all, "ACLs (see --acls)")
	}
	for _, name := range slices.Sorted(maps.Keys(s.LocalConfigs)) {
		add("The config "+name+" of these topics: %s", s.LocalConfigs[name])
	}
	selects, follows := mirrorstate.Selector(s.Topics, s.ExcludeTopics), mirrorstate.Selector(s.FollowLogStart, "")
	add("The purging of these repartition topics, which grow without --follow-log-start: %s", matching(s.SourceTopics, func(name string) bool {
		return strings.HasSuffix(name, "-repartition") && selects(name) && !follows(name)
	}))
	if s.Groups == "" {
		return append(all, "The offsets and configs of all groups (see --groups)")
	}
	all = append(all, "Groups that the source never lists to the mirror's principal, unless --groups names them",
		"The configs of groups that have never run, unless --groups names them or the principal has DESCRIBE_CONFIGS on the cluster")
	selectsGroup := mirrorstate.Selector(s.Groups, s.ExcludeGroups)
	add("These groups, which are not selected: %s", matching(s.SourceGroups, func(name string) bool { return !selectsGroup(name) }))
	add("Delivery counts, and acknowledgements beyond the start offsets, of these share groups: %s", s.ShareGroups)
	add("Configs, ACLs and conflicting offsets of these groups, because this cluster has its own groups with those names: %s", s.LocalGroups)
	return all
}
