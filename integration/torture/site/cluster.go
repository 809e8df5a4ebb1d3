//go:build linux

package site

import (
	"context"
	"debug/buildinfo"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/integration/torture/age"
	"kvorum/integration/torture/plan"
)

// Cluster is a secured cluster. It is safe for concurrent use.
type Cluster struct {
	Site   *Site
	Name   string
	Layout plan.Layout
	ID     string
	// Dir is the operator's workstation. It holds the authorities, admin.properties and the node directories.
	Dir string
	// Recovery is held during a disaster recovery. A step whose changes to the metadata must not overlap with one holds it for reading.
	Recovery sync.RWMutex
	// MetadataReverted is true from a recovery that may lose recent metadata changes until the next audit has ended.
	MetadataReverted atomic.Bool
	// ObjectsLost is true once a step has deleted objects from the bucket. A broker can find that rounds later.
	ObjectsLost atomic.Bool

	credentials credentials

	mu         sync.Mutex
	nodes      []*Node
	problems   []*Problem
	gaps       []string // see AllowGaps
	forks      []string // see AllowForks
	repaired   time.Time
	clockSteps []*clockStep
}

// Roles is a value of process.roles.
type Roles string

// The roles of a node.
const (
	Broker     Roles = "broker"
	Controller Roles = "controller"
	Combined   Roles = "broker,controller"
)

func rolesOf(l plan.Layout) []Roles {
	roles := []Roles{Combined, Combined, Combined}
	if l.SeparateControllers {
		roles = []Roles{Controller, Controller, Controller, Broker, Broker, Broker}
	}
	if l.FourthBroker {
		roles = append(roles, Broker)
	}
	return roles
}

// StartCluster builds a cluster with the README's commands and starts its nodes. It does not wait until they are ready.
func (s *Site) StartCluster(ctx context.Context, name string, layout plan.Layout) *Cluster {
	c, nodes := s.FormatCluster(ctx, name, layout)
	for _, n := range nodes {
		n.Enable()
	}
	c.CreateProfile(ctx)
	return c
}

// FormatCluster builds a cluster, and returns the nodes for the caller to enable.
func (s *Site) FormatCluster(ctx context.Context, name string, layout plan.Layout) (*Cluster, []*Node) {
	c := &Cluster{Site: s, Name: name, Layout: layout, Dir: filepath.Join(s.Dir, name)}
	s.Must(os.Mkdir(c.Dir, 0o755))
	if layout.Tiered && s.Bucket == nil {
		s.startBucket()
	}
	s.mu.Lock()
	s.clusters = append(s.clusters, c)
	s.mu.Unlock()
	s.Must(c.Run(ctx, "tls init").Err())
	var nodes []*Node
	var dirs []string
	for i, roles := range rolesOf(layout) {
		n := c.NewNode(ctx, int32(i+1), roles)
		nodes, dirs = append(nodes, n), append(dirs, filepath.Base(n.Dir))
	}
	s.Must(c.Run(ctx, "storage format --secure %s", strings.Join(dirs, ",")).Err())
	c.ID = s.ReadProperties(filepath.Join(nodes[0].Dir, "data", "meta.properties"))["cluster.id"]
	c.credentials = c.readCredentials()
	for _, n := range nodes {
		n.Install()
		if len(n.Disks) > 1 {
			flags := ""
			if n.Roles == Combined {
				flags = "--no-initial-controllers"
			}
			s.Must(n.Run(ctx, "storage format --cluster-id=%s -c server.properties --ignore-formatted %s", c.ID, flags).Err())
		}
	}
	return c, nodes
}

// CreateProfile makes commands connect to the current brokers.
func (c *Cluster) CreateProfile(ctx context.Context) {
	c.Site.Must(c.Run(ctx, "profile create %s -b %s --command-config admin.properties", c.Name, strings.Join(c.Bootstrap(), ",")).Err())
}

// Nodes returns the nodes that are enabled and not retired, whether or not they are running.
func (c *Cluster) Nodes() []*Node {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.nodes)
}

// Brokers returns the nodes with the broker role.
func (c *Cluster) Brokers() []*Node {
	return slices.DeleteFunc(c.Nodes(), func(n *Node) bool { return n.Roles == Controller })
}

// Controllers returns the nodes with the controller role.
func (c *Cluster) Controllers() []*Node {
	return slices.DeleteFunc(c.Nodes(), func(n *Node) bool { return n.Roles == Broker })
}

// Bootstrap returns the client address of each broker.
func (c *Cluster) Bootstrap() (addresses []string) {
	for _, n := range c.Brokers() {
		addresses = append(addresses, n.Host+":9092")
	}
	return addresses
}

// Features returns what decides the cluster's periodic tasks.
func (c *Cluster) Features() age.Features {
	l := c.Layout
	return age.Features{Tiered: l.Tiered, Flushed: !l.Unflushed, Balancer: l.Balancer, Mirror: l.Mirror, Hooks: HasHooks(c.Site.Binary)}
}

// HasHooks reports whether a binary was built with the planted tag, which lets a test step its clock and shorten its constant intervals.
func HasHooks(binary string) bool {
	info, err := buildinfo.ReadFile(binary)
	return err == nil && slices.Contains(info.Settings, debug.BuildSetting{Key: "-tags", Value: "planted"})
}
