package tasks

import (
	"kvorum/broker/remote/core"
	"kvorum/broker/storage"
	"kvorum/internal/planted"
)

// PolicyOf returns the configs by which the leader copies and expires remote segments. Nothing expires while the log is held.
func PolicyOf(c storage.LogConfig) core.Policy {
	p := core.Policy{RetentionMs: -1, RetentionBytes: -1, CopyLagMs: c.CopyLagMs, CopyLagBytes: c.CopyLagBytes, CopyDisabled: c.CopyDisabled}
	p.NeverDiscarded = !c.MayHaveDiscarded && !c.Held
	if c.Delete && (!c.Held || planted.Is(planted.ExpireRemoteWhileHeld)) {
		p.RetentionMs, p.RetentionBytes = c.RetentionMs, c.RetentionBytes
	}
	return p
}

// ModeOf returns what happens to the remote segments. A held log postpones their deletion, because the config that disables tiering may be outdated.
func ModeOf(c storage.LogConfig) core.Mode {
	switch {
	case c.Tiered:
		return core.Tiered
	case c.DeleteOnDisable && !c.Held:
		return core.Discarding
	}
	return core.Untiered
}
