// Package memberlist replaces github.com/hashicorp/memberlist (see go.mod). Only Dragonboat imports it, to discover replicas by gossip if
// NodeHostConfig.DefaultNodeRegistryEnabled is set. kvorum's controllers have stable addresses and never set that option, and the original adds a DNS
// library and an RPC server to every build. This package provides what Dragonboat needs to compile, and returns an error if the option is set anyway.
package memberlist

import (
	"errors"
	"log"
	"time"
)

// ErrNoGossip is the error that Create returns.
var ErrNoGossip = errors.New("gossip is not supported: go.mod replaces github.com/hashicorp/memberlist with a stub; leave DefaultNodeRegistryEnabled off")

// Config has the fields of the original that Dragonboat sets. They have no effect.
type Config struct {
	Name                             string
	BindAddr, AdvertiseAddr          string
	BindPort, AdvertisePort          int
	PushPullInterval, GossipInterval time.Duration
	ProbeInterval                    time.Duration
	GossipNodes, UDPBufferSize       int
	Delegate                         Delegate
	Events                           EventDelegate
	Logger                           *log.Logger
}

// DefaultWANConfig returns an empty Config.
func DefaultWANConfig() *Config { return new(Config) }

// Delegate provides and receives a member's gossip data.
type Delegate interface {
	NodeMeta(limit int) []byte
	NotifyMsg([]byte)
	GetBroadcasts(overhead, limit int) [][]byte
	LocalState(join bool) []byte
	MergeRemoteState(buf []byte, join bool)
}

// EventDelegate is notified when members join, leave or change.
type EventDelegate interface {
	NotifyJoin(*Node)
	NotifyLeave(*Node)
	NotifyUpdate(*Node)
}

// NodeEventType is the type of a membership event.
type NodeEventType int

// The membership events.
const (
	NodeJoin NodeEventType = iota
	NodeLeave
	NodeUpdate
)

// Node is a member.
type Node struct {
	Name string
	Meta []byte
}

// Address returns "", because there are no members.
func (*Node) Address() string { return "" }

// Memberlist stands for a member's view of the cluster. Create never returns one.
type Memberlist struct{}

// Create returns ErrNoGossip.
func Create(*Config) (*Memberlist, error) { return nil, ErrNoGossip }

// Join returns ErrNoGossip.
func (*Memberlist) Join([]string) (int, error) { return 0, ErrNoGossip }

// Leave does nothing.
func (*Memberlist) Leave(time.Duration) error { return nil }

// Shutdown does nothing.
func (*Memberlist) Shutdown() error { return nil }

// LocalNode returns a Node without a name.
func (*Memberlist) LocalNode() *Node { return new(Node) }

// Members returns nil.
func (*Memberlist) Members() []*Node { return nil }

// NumMembers returns 0.
func (*Memberlist) NumMembers() int { return 0 }
