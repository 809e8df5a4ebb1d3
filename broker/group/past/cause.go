// Package past is what a group coordinator remembers of how its groups came to be what they
// are: when members got other partitions, and why. None of it is on record: another
// coordinator begins with nothing.
package past

import (
	"cmp"
	"strings"
)

// Why is what kind of thing has happened.
type Why string

// The kinds of causes. Their names are in the output of commands.
const (
	Joined      Why = "member_joined"
	Left        Why = "member_left"
	TimedOut    Why = "session_timeout"   // nothing was heard of the member
	TooSlow     Why = "rebalance_timeout" // it lived, and did not do its part of a rebalance in time
	Changed     Why = "member_changed"    // it subscribes to something else, or offers other assignors
	Asked       Why = "member_asked"      // the leader wants to assign anew
	Topics      Why = "topics_changed"
	Assignor    Why = "assignor_changed"
	Setting     Why = "config_changed"
	Protocol    Why = "protocol_changed" // of the group: classic or newer
	Coordinator Why = "coordinator_changed"
	WriteFailed Why = "write_failed" // the coordinator could not store the assignment
)

// Cause is one thing for which a group rebalances.
type Cause struct {
	Why Why `json:"why"`
	// Member and what follows say of whom, where it is about a member.
	Member   string `json:"member_id,omitempty"`
	Instance string `json:"instance_id,omitempty"`
	ClientID string `json:"client_id,omitempty"`
	Host     string `json:"host,omitempty"`
	// Detail says more, for people.
	Detail string `json:"detail,omitempty"`
}

// longest bounds each text of a cause: clients choose them.
const longest = 200

func clipped(s string) string {
	if len(s) <= longest {
		return s
	}
	return strings.ToValidUTF8(strings.Clone(s[:longest]), "") + "…"
}

// bounded is the cause as it is kept.
func (c Cause) bounded() Cause {
	for _, s := range []*string{&c.Member, &c.Instance, &c.ClientID, &c.Host, &c.Detail} {
		*s = clipped(*s)
	}
	return c
}

// Who is the member that a cause is about, as people know it: by its instance id, else by its
// client id and address, which stay when it starts anew.
func (c *Cause) Who() string {
	host := strings.TrimPrefix(c.Host, "/")
	switch {
	case c.Instance != "":
		return "instance " + c.Instance
	case c.ClientID != "" && host != "":
		return c.ClientID + " at " + host
	}
	return strings.TrimSpace(c.ClientID + host)
}

var does = map[Why]string{
	Joined: "joined", Left: "left", TimedOut: "timed out", TooSlow: "was removed",
	Changed: "has changed what it reads", Asked: "asked for it", Topics: "topics have changed", Assignor: "the assignor has changed",
	Setting: "the group's configs have changed", Protocol: "the group's protocol has changed", Coordinator: "another broker coordinates the group",
	WriteFailed: "the coordinator could not store the assignment",
}

// Did says what the member did, or what has happened.
func (c *Cause) Did() string { return cmp.Or(does[c.Why], string(c.Why)) } // the last of a newer broker

// String says it in a sentence.
func (c Cause) String() string {
	s := c.Did()
	if c.Member != "" {
		s = c.Who() + " " + s
	}
	if c.Detail != "" {
		s += ": " + c.Detail
	}
	return s
}
