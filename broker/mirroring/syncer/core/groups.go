package core

import (
	"maps"
	"slices"
	"unicode/utf8"

	"kvorum/config"
	"kvorum/protocol/mirror"
)

// Presence is what one cluster has of a group. The zero value means that the group does not exist.
type Presence struct {
	Listed, Members bool
	// Mirrored is true if the group has offsets in topics that are being mirrored, and Elsewhere is true if it has offsets in other topics.
	Mirrored, Elsewhere bool
	// Unrelated is true if the group has offsets in topics that did not come from the mirror's source.
	Unrelated bool
	// Consumed is true if a consumer is known to have committed one of the offsets.
	Consumed bool
	// OwnConfigs is true if the destination's group has configs that the source's group does not have.
	OwnConfigs bool
}

// Inheritance specifies which of the destination's existing groups a mirror takes for its own. Only the first pass after a creation or a reversal
// inherits groups. A new mirror has just created its topics then, so no local group can have offsets in them.
type Inheritance uint8

const (
	// InheritNone applies after the first pass.
	InheritNone Inheritance = iota
	// InheritCopies accepts the copies that a release without group entries has made.
	InheritCopies
	// InheritOriginals accepts the groups that consumed the topics before a reversal made them mirror topics.
	InheritOriginals
)

// Owns reports whether a mirror becomes the owner of a group that has the given presence at the destination.
func (i Inheritance) Owns(local Presence) bool {
	switch {
	case local == Presence{}:
		return true
	case i == InheritNone, !local.Mirrored, local.Unrelated:
		return false
	}
	return i == InheritOriginals || !local.Members && !local.Consumed
}

// Claim returns a group's entry with the decision about its ownership. recorded is false if the entry is new.
func (i Inheritance) Claim(e mirror.GroupEntry, recorded bool, local Presence) mirror.GroupEntry {
	if recorded && i == InheritCopies { // The mirror may have written the offsets itself since it found that the group is local.
		i = InheritNone
	}
	e.Owned = e.Owned || i.Owns(local)
	found := !recorded && (i == InheritNone || local.Consumed)
	e.LocalOffsets = (e.LocalOffsets || found) && local.Mirrored && !e.Owned && i != InheritOriginals
	return e
}

// Recordable reports whether a group with this name can have an entry.
func Recordable(name string) bool {
	return name != "" && len(name) <= mirror.MaxGroupNameBytes && utf8.ValidString(name)
}

// Disposal is what happens to the entry of a group for which the source has nothing left to copy.
type Disposal uint8

const (
	// KeepEntry changes nothing.
	KeepEntry Disposal = iota
	// ForgetEntry removes only the entry, because an application may need the group's ACLs.
	ForgetEntry
	// ReleaseName also deletes the ACLs that the entry lists, so that they do not apply to a later group with the same name.
	ReleaseName
)

// Dispose decides about such an entry. Both clusters must have reported the group completely. full is true if other groups need the entry's place.
// cutOver is true if a topic has been promoted, so that the group's application may have moved to the destination.
func Dispose(source, local Presence, cutOver, full bool) Disposal {
	switch {
	case local.Mirrored && !full:
		return KeepEntry
	case local.Elsewhere, cutOver && (source.Elsewhere || local.Members || local.OwnConfigs):
		return ForgetEntry
	case !local.Listed && !local.Mirrored && (!source.Members || source.Elsewhere):
		return ReleaseName
	case full:
		return ForgetEntry
	}
	return KeepEntry
}

// SupportedGroupConfigs separates the configs that are set on a source group. unsupported lists the others for a message, and is empty if there are none.
func SupportedGroupConfigs(source map[string]string) (supported map[string]string, unsupported string) {
	supported = map[string]string{}
	var others []string
	size := 0
	for _, name := range slices.Sorted(maps.Keys(source)) {
		value := source[name]
		if _, known := config.Lookup(config.ScopeGroup, name); known && size+len(name)+len(value) <= mirror.MaxGroupConfigBytes && utf8.ValidString(value) {
			supported[name], size = value, size+len(name)+len(value)
		} else {
			others = append(others, name)
		}
	}
	return supported, QuoteAll(others)
}

// PlanGroupConfigs returns the configs to write at the destination, with nil for a config to delete. stored holds the source's values at the last copy.
// As with topics, an override at the destination lasts until the source's value changes.
func PlanGroupConfigs(source, stored, local map[string]string) map[string]*string {
	has := func(values map[string]string, name, value string) bool {
		v, ok := values[name]
		return ok && v == value
	}
	changes := map[string]*string{}
	for name, value := range source {
		if !has(stored, name, value) && !has(local, name, value) {
			changes[name] = &value
		}
	}
	for name, value := range stored {
		if _, retained := source[name]; !retained && has(local, name, value) {
			changes[name] = nil
		}
	}
	return changes
}

// QuoteAll lists the first few names in sorted order, in a form that is safe to show.
func QuoteAll(names []string) string {
	quoted := make([]string, len(names))
	for i, name := range slices.Sorted(slices.Values(names)) {
		quoted[i] = quote(name)
	}
	return enumerate(quoted)
}
