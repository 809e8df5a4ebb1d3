package raft

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"time"

	"kvorum/internal/aging"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/quorum/raft/internal/membership"
	"kvorum/quorum/raft/internal/transport"
)

// MaxControllers limits the number of members in a quorum.
const MaxControllers = membership.MaxControllers

// Peer is a controller in the configured quorum, which may be this controller.
type Peer = membership.Peer

// Timing configures Raft's logical clock. It must be the same on all controllers in a quorum.
type Timing struct {
	// RTT is the duration of one tick, in whole milliseconds. It is an upper estimate of the round-trip time between controllers.
	RTT time.Duration
	// Election is the election timeout in ticks. The effective timeout is randomized between one and two times this value.
	Election uint64
	// Heartbeat is the number of ticks between heartbeats.
	Heartbeat uint64
}

func (t Timing) electionTimeout() time.Duration   { return time.Duration(t.Election) * t.RTT }
func (t Timing) heartbeatInterval() time.Duration { return time.Duration(t.Heartbeat) * t.RTT }

// DefaultTiming returns a timing that detects a failed leader in 200 to 400 ms.
func DefaultTiming() Timing { return Timing{RTT: 10 * time.Millisecond, Election: 20, Heartbeat: 2} }

// Config identifies a controller and its quorum.
type Config struct {
	// ClusterID is the cluster ID from meta.properties, 1 to 64 bytes long.
	ClusterID string
	// NodeID, DirectoryID and Instance identify this replica. All three come from the formatted directory.
	NodeID      kafka.NodeID
	DirectoryID kafka.DirectoryID
	Instance    uint64
	// Dir is the metadata log directory (…/__cluster_metadata-0). It contains the Raft log in the subdirectory raft, the membership in controllers.json,
	// and the .checkpoint files, both local and received.
	Dir string
	// ListenAddress is the host:port to listen on.
	ListenAddress string
	// Peers lists all controllers in the quorum, including this one.
	Peers []Peer
	// Joins is true if the directory was formatted without initial controllers. This controller then joins the running quorum of Peers, for which only
	// node IDs and addresses are known, and is an observer until it is promoted.
	Joins bool
	// IfVoterExists is what a controller that Joins does if a voter has the same node ID.
	IfVoterExists Succession
	// Known holds the addresses of controllers that were added to the quorum after this directory was formatted.
	Known map[kafka.NodeID]string
	// Logged holds the controller addresses from the metadata log of a quorum that this quorum continues. Until Raft is running, they are tried in turn
	// with the addresses in Peers, which may be older.
	Logged map[kafka.NodeID]string
	// EpochBase is added to the Raft term to form the epoch, starting when the quorum is created. It is 0, or greater than every epoch that the cluster
	// of an imported log has seen. It must be the same on every controller.
	EpochBase kafka.LeaderEpoch
	// TLS is used for both incoming and outgoing connections. It needs certificates, ClientCAs and RootCAs from a CA that signs only controller
	// certificates, and ClientAuth set to RequireAndVerifyClientCert. Without TLS only loopback addresses are allowed, because any process that can
	// reach the port can vote and write to the log.
	TLS *tls.Config
	// Renewed returns the current TLS config for new connections. If it is nil, the config never changes.
	Renewed func() *tls.Config
	// Timing defaults to DefaultTiming if it is zero.
	Timing Timing
	// HangTimeout replaces the election timeout, if it is longer, for a peer whose host responds while its process does not run.
	HangTimeout time.Duration
	// SnapshotEntries is the number of applied commands after which the Raft log is compacted. CompactionOverhead is the number of entries retained for
	// lagging followers. Zero selects the defaults. Tests use smaller values.
	SnapshotEntries    uint64
	CompactionOverhead uint64
	// Disk monitors the disk that holds Dir, and may be nil. While the disk is full, writes block and this controller does not act as leader. While it
	// is low on space, this controller prefers that another one leads.
	Disk *diskspace.Disk
	// VerifyCheckpoint checks a .checkpoint file before it is sent to another replica. It may be nil.
	VerifyCheckpoint func(path string) error
	// OnFailure receives the errors after which Raft cannot continue, and must not block. The replica has stopped voting by then, Start and Close may
	// never return, and the process must end. If it is nil, such errors cause a panic.
	OnFailure func(error)
	// Logger is required. The logger of the first Host in a process also receives dragonboat's log output.
	Logger *slog.Logger

	// stallTimeout overrides the transport's default in tests.
	stallTimeout time.Duration
}

// Defaults for the length of the Raft log. An idle controller appends 2 records per second, so the log is compacted about every 34 minutes.
// Compaction costs one fsync of the store. With entries of 1 MiB, the largest common size, the log reaches at most 6 GB. A follower that has missed
// fewer entries than the overhead receives entries instead of a full snapshot.
const (
	defaultSnapshotEntries    = 4096
	defaultCompactionOverhead = 2048
)

// replica returns this controller's identity.
func (c *Config) replica() Replica {
	return Replica{NodeID: c.NodeID, DirectoryID: c.DirectoryID, Instance: c.Instance}
}

// raftDir returns the directory of dragonboat's files.
func (c *Config) raftDir() string { return filepath.Join(c.Dir, raftFiles) }

// raftFiles is the name of dragonboat's directory inside the metadata log directory.
const raftFiles = "raft"

// CheckQuorum returns the error that New would return for invalid IDs, timing or peers. It does not check TLS, or access the disk or the network.
func CheckQuorum(c Config) error { return c.validateQuorum() }

// validate checks the configuration and fills in the defaults.
func (c *Config) validate() error {
	if err := c.validateQuorum(); err != nil {
		return err
	}
	return c.validateSecurity()
}

func (c *Config) validateQuorum() error {
	if c.Timing == (Timing{}) {
		c.Timing = DefaultTiming()
	}
	if c.SnapshotEntries == 0 {
		c.SnapshotEntries = aging.Size[uint64](defaultSnapshotEntries, 64)
	}
	if c.CompactionOverhead == 0 {
		c.CompactionOverhead = aging.Size[uint64](defaultCompactionOverhead, 32)
	}
	switch {
	case c.Logger == nil:
		return errors.New("raft: logger is required")
	case c.Dir == "":
		return errors.New("raft: directory is required")
	case len(c.ClusterID) == 0 || len(c.ClusterID) > kafka.MaxClusterID:
		return fmt.Errorf("raft: invalid cluster ID %q: must be 1 to %d bytes", c.ClusterID, kafka.MaxClusterID)
	case c.NodeID < 0:
		return fmt.Errorf("raft: node ID %d is negative", c.NodeID)
	case c.DirectoryID.Reserved():
		return fmt.Errorf("raft: directory ID %s is reserved; format the directory", c.DirectoryID)
	case c.Instance == 0:
		return errors.New("raft: the directory's instance ID is 0; format the directory")
	case c.EpochBase < 0:
		return fmt.Errorf("raft: epoch base %d is negative", c.EpochBase)
	case c.Timing.RTT < time.Millisecond || c.Timing.RTT%time.Millisecond != 0:
		return fmt.Errorf("raft: tick duration %v is not a whole number of milliseconds", c.Timing.RTT)
	case c.Timing.Heartbeat == 0 || c.Timing.Election <= 2*c.Timing.Heartbeat:
		return fmt.Errorf("raft: election timeout of %d ticks must be more than twice the heartbeat interval of %d ticks", c.Timing.Election, c.Timing.Heartbeat)
	}
	return c.validatePeers()
}

func (c *Config) validatePeers() error {
	if len(c.Peers) == 0 || len(c.Peers) > MaxControllers {
		return fmt.Errorf("raft: invalid number of controllers %d: must be 1 to %d", len(c.Peers), MaxControllers)
	}
	nodes, dirs := map[kafka.NodeID]bool{}, map[kafka.DirectoryID]bool{}
	for _, p := range c.Peers {
		known := !c.Joins || p.NodeID == c.NodeID // whether the peer's directory ID is known
		if nodes[p.NodeID] || known && dirs[p.DirectoryID] {
			return fmt.Errorf("raft: duplicate node ID %d or directory ID %s in the controller list", p.NodeID, p.DirectoryID)
		}
		if p.NodeID < 0 || known && p.DirectoryID.Reserved() {
			return fmt.Errorf("raft: invalid controller identity: node %d with directory %s", p.NodeID, p.DirectoryID)
		}
		nodes[p.NodeID], dirs[p.DirectoryID] = true, true
		if _, _, err := net.SplitHostPort(p.RaftAddress); err != nil {
			return fmt.Errorf("raft: address of node %d: %w", p.NodeID, err)
		}
		if p.NodeID == c.NodeID && p.DirectoryID != c.DirectoryID {
			return fmt.Errorf("raft: the controller list specifies directory %s for node %d, but its directory is %s: this directory belongs to another controller "+
				"or was reformatted",
				p.DirectoryID, c.NodeID, c.DirectoryID)
		}
	}
	if !nodes[c.NodeID] {
		return fmt.Errorf("raft: node %d is not among the configured controllers", c.NodeID)
	}
	return nil
}

func (c *Config) validateSecurity() error {
	if _, _, err := net.SplitHostPort(c.ListenAddress); err != nil {
		return fmt.Errorf("raft: listen address: %w", err)
	}
	if c.TLS != nil {
		return validateTLS(c.TLS)
	}
	if !transport.Loopback(c.ListenAddress) {
		return fmt.Errorf("raft: listen address %s is not loopback: any process that can reach this port could vote and write to the metadata log; configure "+
			"certificates for mutual TLS",
			c.ListenAddress)
	}
	for _, p := range c.Peers {
		if !transport.Loopback(p.RaftAddress) {
			return fmt.Errorf("raft: address %s of node %d is not loopback; configure certificates for mutual TLS", p.RaftAddress, p.NodeID)
		}
	}
	return nil
}

func validateTLS(t *tls.Config) error {
	switch {
	case t.ClientAuth != tls.RequireAndVerifyClientCert:
		return errors.New("raft: TLS does not verify the certificates of other controllers (client authentication must be required)")
	case t.ClientCAs == nil || t.RootCAs == nil:
		return errors.New("raft: TLS has no dedicated CA: any certificate from a public CA would be allowed to vote")
	case t.InsecureSkipVerify:
		return errors.New("raft: TLS does not verify the certificates of other controllers")
	case len(t.Certificates) == 0 && t.GetCertificate == nil:
		return errors.New("raft: TLS has no certificate")
	}
	return nil
}

// peer returns the configured controller with the given node ID.
func (c *Config) peer(id kafka.NodeID) (Peer, bool) {
	for _, p := range c.Peers {
		if p.NodeID == id {
			return p, true
		}
	}
	return Peer{}, false
}

// addressOf returns the configured address of a controller.
func (c *Config) addressOf(id kafka.NodeID) (string, bool) {
	if p, ok := c.peer(id); ok {
		return p.RaftAddress, true
	}
	address, ok := c.Known[id]
	return address, ok
}
