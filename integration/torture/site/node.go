//go:build linux

package site

import (
	"context"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/integration/kit/disk"
	"kvorum/integration/torture/age"
)

// MetadataDir is the directory of the metadata log, on a node's first disk.
const MetadataDir = "__cluster_metadata-0"

// SessionTimeout is the session timeout of all groups. With the default, a member that fails to leave would stall its group for a whole round.
const SessionTimeout = 8 * time.Second

func groupTimeouts() map[string]string {
	session := fmt.Sprint(SessionTimeout.Milliseconds())
	return map[string]string{
		"group.initial.rebalance.delay.ms":  "200",
		"group.consumer.session.timeout.ms": session, "group.consumer.min.session.timeout.ms": session,
		"group.share.session.timeout.ms": session, "group.share.min.session.timeout.ms": session,
		"group.share.record.lock.duration.ms": session, "group.share.min.record.lock.duration.ms": session,
	}
}

// Node is a machine that runs one kvorum server. It is safe for concurrent use.
type Node struct {
	Cluster *Cluster
	ID      int32
	Roles   Roles
	// Host is the name or the IP address that the node advertises.
	Host string
	// Dir is the server's working directory, and has its log in server.log.
	Dir   string
	Disks []Disk
	// DiskAccess is held by the one step that changes the disks or their files.
	DiskAccess sync.Mutex
	// Damaged is true from a fault that harms the node's files or fills its disk until the next audit has ended. Only such a node may exit by itself,
	// or need an operator.
	Damaged atomic.Bool
	// Witnesses has a key for each kind of file that this round has damaged, out of those that reveal each other's loss.
	Witnesses sync.Map
	// Leaving is true while the cluster may have removed the node. Health need not report its faults, and it may fail to start.
	Leaving atomic.Bool

	machine int
	address string
	service service
}

// Disk is a log directory with its own file system.
type Disk struct {
	*disk.Image
	Dir string
}

// NewNode provides a machine and issues its certificates. The caller then writes server.properties, calls Install, formats the node, and calls Enable.
func (c *Cluster) NewNode(ctx context.Context, id int32, roles Roles) *Node {
	s := c.Site
	n := &Node{Cluster: c, ID: id, Roles: roles, Dir: filepath.Join(c.Dir, fmt.Sprint("node-", id)), service: service{binary: s.Binary, disable: func() {}}}
	s.mu.Lock()
	n.machine, s.unused = s.unused[0], s.unused[1:]
	s.mu.Unlock()
	n.address = s.network.Address(n.machine)
	if n.Host = n.address; c.Layout.HostNames {
		n.Host = n.String() + ".kvorum.test"
		s.DNS.Set(n.Host, n.address)
		s.clientDNS.Set(n.Host, n.address)
	}
	flag := "--node"
	if roles == Broker {
		flag = "--broker"
	}
	s.Must(c.Run(ctx, "tls issue %s %d@%s", flag, id, n.Host).Err())
	return n
}

// String returns the names of the cluster and the node, such as main-1.
func (n *Node) String() string { return fmt.Sprintf("%s-%d", n.Cluster.Name, n.ID) }

// MetricsAddress returns the value of kvorum.metrics.listener.
func (n *Node) MetricsAddress() string { return n.address + ":9095" }

// Install mounts the node's disks, and adds the layout's configs and the scaled ones to server.properties.
func (n *Node) Install() {
	s, layout := n.Cluster.Site, n.Cluster.Layout
	dirs := []string{"./data"}
	if layout.TwoLogDirs && n.Roles != Controller {
		dirs = append(dirs, "./data2")
	}
	for _, name := range dirs {
		dir := filepath.Join(n.Dir, name)
		s.Must(os.MkdirAll(dir, 0o755))
		n.Disks = append(n.Disks, Disk{disk.MountImage(s.T, dir), dir})
	}
	configs := age.Properties(n.Cluster.Features())
	maps.Copy(configs, groupTimeouts())
	maps.Copy(configs, map[string]string{
		"process.roles": string(n.Roles), "log.dirs": strings.Join(dirs, ","),
		"kvorum.metrics.listener": n.MetricsAddress(), "delegation.token.secret.key": "secret-of-" + n.Cluster.Name,
	})
	if n.Roles == Controller {
		configs["listeners"], configs["advertised.listeners"] = "CONTROLLER://:9093", "CONTROLLER://"+n.Host+":9093"
	}
	if layout.Racks {
		configs["broker.rack"] = fmt.Sprint("rack-", n.ID%3)
	}
	if layout.Tiered {
		configs["kvorum.remote.storage.url"] = n.Cluster.BucketURL()
		configs["kvorum.remote.backup.public.key.file"] = s.BackupKey("public")
	}
	if layout.Unflushed {
		configs["log.flush.interval.messages"] = fmt.Sprint(int64(math.MaxInt64)) // Earlier releases accept only a number.
	} else { // The guarantee must hold without the configs that `storage format --secure` writes.
		maps.Copy(configs, map[string]string{"default.replication.factor": "", "min.insync.replicas": ""})
	}
	if layout.Balancer {
		configs["kvorum.balancer.mode"] = "auto"
	}
	n.Configure(configs)
	n.setClock(0)
}

// Configure sets configs in server.properties, and removes those with an empty value.
func (n *Node) Configure(configs map[string]string) {
	s, path := n.Cluster.Site, filepath.Join(n.Dir, "server.properties")
	all := s.ReadProperties(path)
	maps.Copy(all, configs)
	var text []byte
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if all[name] != "" {
			text = fmt.Appendf(text, "%s=%s\n", name, all[name])
		}
	}
	s.ReplaceFile(path, text)
}

// ReplaceFile writes a file atomically, because a node can read it at any time.
func (s *Site) ReplaceFile(path string, content []byte) {
	s.Must(os.WriteFile(path+".new", content, 0o600))
	s.Must(os.Rename(path+".new", path))
}

// ReadProperties returns the entries of a file that kvorum has generated.
func (s *Site) ReadProperties(path string) map[string]string {
	text, err := os.ReadFile(path)
	s.Must(err)
	entries := map[string]string{}
	for line := range strings.Lines(string(text)) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), "="); ok && !strings.HasPrefix(name, "#") {
			entries[name] = value
		}
	}
	return entries
}

// Erase removes all files.
func (d Disk) Erase() error {
	entries, err := os.ReadDir(d.Dir)
	for _, e := range entries {
		if err := os.RemoveAll(filepath.Join(d.Dir, e.Name())); err != nil {
			return err
		}
	}
	return err
}

// WalkFiles visits the files on the node's disks. It omits those that a running server removes in the meantime.
func (n *Node) WalkFiles(visit func(path string, info fs.FileInfo)) {
	for _, d := range n.Disks {
		n.Cluster.Site.Must(filepath.Walk(d.Dir, func(path string, info fs.FileInfo, err error) error {
			if err == nil && info.Mode().IsRegular() {
				visit(path, info)
			}
			return nil
		}))
	}
}
