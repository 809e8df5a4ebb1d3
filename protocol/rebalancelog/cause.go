// Package rebalancelog keeps a group's rebalance history: when its assignment changed, and why. The group coordinator holds the history in memory only, so a
// new coordinator starts with an empty history.
//
//kvorum:pure
package rebalancelog

import (
	"cmp"
	"strings"
)

// Why is the kind of a rebalance cause.
type Why string

// The kinds of causes. These values appear in command output.
const (
	Joined           Why = "member_joined"
	Left             Why = "member_left"
	TimedOut         Why = "session_timeout"   // the member stopped sending heartbeats
	RebalanceTimeout Why = "rebalance_timeout" // the member was alive but did not complete its part of a rebalance in time
	Changed          Why = "member_changed"    // the member changed its subscription or its assignors
	LeaderRequested  Why = "member_asked"      // the group leader requested a new assignment
	Topics           Why = "topics_changed"
	Assignor         Why = "assignor_changed"
	Setting          Why = "config_changed"
	Protocol         Why = "protocol_changed" // the group was converted between the classic and consumer protocols
	Coordinator      Why = "coordinator_changed"
	WriteFailed      Why = "write_failed" // the coordinator could not store the assignment
)

// Cause is one cause of a rebalance.
type Cause struct {
	Why Why `json:"why"`
	// Member and the next three fields identify the member, if the cause involves one.
	Member   string `json:"member_id,omitempty"`
	Instance string `json:"instance_id,omitempty"`
	ClientID string `json:"client_id,omitempty"`
	Host     string `json:"host,omitempty"`
	// Detail is an additional human-readable explanation.
	Detail string `json:"detail,omitempty"`
}

// maxTextLength limits the length of each string in a cause, because clients control these strings.
const maxTextLength = 200

func truncate(s string) string {
	if len(s) <= maxTextLength {
		return s
	}
	return strings.ToValidUTF8(strings.Clone(s[:maxTextLength]), "") + "…"
}

// bounded returns the cause with its strings truncated for storage.
func (c Cause) bounded() Cause {
	for _, s := range []*string{&c.Member, &c.Instance, &c.ClientID, &c.Host, &c.Detail} {
		*s = truncate(*s)
	}
	return c
}

// MemberName returns a human-readable name for the member: its instance ID, or else its client ID and address. Unlike the member ID, these survive a
// restart.
func (c *Cause) MemberName() string {
	host := strings.TrimPrefix(c.Host, "/")
	switch {
	case c.Instance != "":
		return "instance " + c.Instance
	case c.ClientID != "" && host != "":
		return c.ClientID + " at " + host
	}
	return strings.TrimSpace(c.ClientID + host)
}

var descriptions = map[Why]string{
	Joined: "joined", Left: "left", TimedOut: "timed out", RebalanceTimeout: "was removed",
	Changed: "changed its subscription", LeaderRequested: "requested a rebalance", Topics: "topics changed", Assignor: "assignor changed",
	Setting: "group configs changed", Protocol: "group protocol changed", Coordinator: "coordinator changed",
	WriteFailed: "the coordinator could not store the assignment",
}

// Description describes what the member did or what happened.
func (c *Cause) Description() string { return cmp.Or(descriptions[c.Why], string(c.Why)) } // a newer broker may report an unknown kind

// String describes the cause in one sentence.
func (c Cause) String() string {
	s := c.Description()
	if c.Member != "" {
		s = c.MemberName() + " " + s
	}
	if c.Detail != "" {
		s += ": " + c.Detail
	}
	return s
}
