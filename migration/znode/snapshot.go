package znode

import (
	"errors"
	"fmt"
	"strconv"

	"kvorum/internal/kafka"
	"kvorum/internal/plural"
)

// Versioned is a value together with the version of the znode that it was read from. A later write uses the version to detect concurrent changes.
type Versioned[T any] struct {
	Value   T
	Version int32
}

// Snapshot holds all of a cluster's metadata in ZooKeeper, as typed values. A pointer is nil and a string is empty if the znode does not exist.
type Snapshot struct {
	ClusterID       string
	Controller      *Versioned[Controller]
	ControllerEpoch *Versioned[kafka.LeaderEpoch]
	Migration       *Versioned[Migration] // also nil if the znode is empty
	Feature         *Feature
	ProducerIDs     *Versioned[ProducerIDBlock]

	Brokers []Broker // live brokers, sorted by ID as a string
	Topics  []TopicNode

	BrokerConfigs []ConfigNode // Name is "" for the cluster-wide default
	// Users, Clients, UserClients and IPs hold quotas. Users also holds SCRAM credentials.
	Users, Clients, UserClients, IPs []ConfigNode

	ACLs   []ACLs
	Tokens []Token

	// The operations that were requested through ZooKeeper and have not completed. Topics that are marked for deletion are in Deletions and not in
	// Topics.
	Deletions     []string
	Reassignments []Reassignment
	Elections     []Reassignment
	ISRChanges    int
	LogDirFails   int

	// Problems lists the znodes that could not be parsed and the orphaned znodes.
	Problems []Problem
}

// TopicNode is a topic with its configs and partition states.
type TopicNode struct {
	Topic
	Config map[string]string
	States map[kafka.PartitionID]State
}

// State is the state of a partition and its partition epoch, which is the znode version. A partition that no controller has initialized has no state
// znode. Found is then false, and the state is the one that Apache Kafka's migration assumes: all replicas are in sync, the first is the leader, and
// all epochs are 0.
type State struct {
	PartitionState
	Epoch kafka.PartitionEpoch
	Found bool
}

// ConfigNode is a znode under /config.
type ConfigNode struct {
	Path string
	// Name is the entity's name, and Client is the client ID for entries in UserClients. Only the default entity has an empty name.
	Name, Client string
	Config       map[string]string
}

// Severity describes how a problem affects a migration.
type Severity int8

const (
	// Blocking problems prevent a migration, because metadata would be lost or fabricated.
	Blocking Severity = iota
	// Orphan znodes do not belong to any object. They are not converted, and Apache Kafka controllers also ignore them.
	Orphan
)

// String returns the name of the severity, as used in messages and JSON.
func (s Severity) String() string {
	if s == Orphan {
		return "orphan"
	}
	return "blocking"
}

// Problem describes a znode that was not converted.
type Problem struct {
	Path     string
	Severity Severity
	Err      error
}

// Error formats the problem on one line, starting with the path.
func (p Problem) Error() string { return p.Path + ": " + p.Err.Error() }

// Unwrap returns the cause.
func (p Problem) Unwrap() error { return p.Err }

// Blocking returns the blocking problems as one error, or nil if there are none. It lists the first ten and counts the rest.
func (s *Snapshot) Blocking() error {
	var list []error
	more := 0
	for _, p := range s.Problems {
		switch {
		case p.Severity != Blocking:
		case len(list) == 10:
			more++
		default:
			list = append(list, p)
		}
	}
	if more > 0 {
		list = append(list, fmt.Errorf("and %s", plural.Count(more, "more znode")))
	}
	return errors.Join(list...)
}

// Decode decodes a tree. It never fails. Znodes that cannot be parsed are listed in Problems with their paths, and everything else is in the
// snapshot.
func Decode(t *Tree) *Snapshot {
	d := &decoder{t: t, s: &Snapshot{}, entities: map[[3]string]string{}}
	d.cluster()
	d.brokers()
	d.topics()
	d.configs()
	d.acls()
	d.tokens()
	d.requests()
	return d.s
}

// decoder holds the state of one Decode.
type decoder struct {
	t        *Tree
	s        *Snapshot
	entities map[[3]string]string // znode path of each user, client, IP address and broker, by entityKey
}

func (d *decoder) problem(path string, severity Severity, err error) {
	d.s.Problems = append(d.s.Problems, Problem{path, severity, err})
}

// read decodes a znode if it exists, and records a problem if it cannot be parsed.
func read[T any](d *decoder, path string, decode func([]byte) (T, error)) *Versioned[T] {
	n, ok := d.t.Get(path)
	if !ok {
		return nil
	}
	v, err := decode(n.Data)
	if err != nil {
		d.problem(path, Blocking, err)
		return nil
	}
	return &Versioned[T]{v, n.Version}
}

func (d *decoder) cluster() {
	if v := read(d, ClusterIDPath, DecodeClusterID); v != nil {
		d.s.ClusterID = v.Value
	}
	d.s.Controller = read(d, ControllerPath, DecodeController)
	d.s.ControllerEpoch = read(d, ControllerEpochPath, DecodeControllerEpoch)
	if n, _ := d.t.Get(MigrationPath); len(n.Data) > 0 {
		d.s.Migration = read(d, MigrationPath, DecodeMigration)
	}
	if v := read(d, FeaturePath, DecodeFeature); v != nil {
		d.s.Feature = &v.Value
	}
	if v := read(d, ProducerIDBlockPath, DecodeProducerIDBlock); v != nil && v.Value != nil {
		d.s.ProducerIDs = &Versioned[ProducerIDBlock]{*v.Value, v.Version}
	}
}

func (d *decoder) brokers() {
	for _, name := range d.t.Children(BrokerIDsPath) {
		path := BrokerIDsPath + "/" + name
		id, err := brokerID(name)
		if err != nil {
			d.problem(path, Blocking, err)
			continue
		}
		decode := func(data []byte) (Broker, error) { return DecodeBroker(id, data) }
		if v := read(d, path, decode); v != nil {
			if n, ok := d.t.Get(path); ok {
				v.Value.CreatedMs = n.CreatedMs
			}
			d.s.Brokers = append(d.s.Brokers, v.Value)
		}
	}
}

func brokerID(name string) (kafka.BrokerID, error) {
	v, err := strconv.ParseInt(name, 10, 32)
	if err != nil || v < 0 {
		return 0, fmt.Errorf("invalid broker ID %q", shorten([]byte(name)))
	}
	return kafka.BrokerID(v), nil
}

// tokens decodes the delegation tokens.
func (d *decoder) tokens() {
	for _, name := range d.t.Children(TokensPath) {
		path := TokensPath + "/" + name
		v := read(d, path, DecodeToken)
		switch {
		case v == nil:
		case v.Value.ID != name:
			d.problem(path, Blocking, fmt.Errorf("the znode contains a different token ID %q", shorten([]byte(v.Value.ID))))
		default:
			d.s.Tokens = append(d.s.Tokens, v.Value)
		}
	}
}

// acls decodes the ACLs of all pattern and resource types, in Apache Kafka's order of resource types.
func (d *decoder) acls() {
	for _, pattern := range PatternTypes {
		for _, name := range d.t.Children(aclRoot(pattern)) {
			if _, err := ParseResourceType(name); err != nil {
				d.problem(aclRoot(pattern)+"/"+name, Blocking, err)
			}
		}
	}
	for _, name := range d.t.Children(ExtendedACLsPath) {
		if path := ExtendedACLsPath + "/" + name; path != PrefixedACLsPath {
			d.problem(path, Blocking, fmt.Errorf("unknown pattern type %q: only prefixed is valid", shorten([]byte(name))))
		}
	}
	for _, kind := range ResourceTypes {
		for _, pattern := range PatternTypes {
			for _, name := range d.t.Children(aclRoot(pattern) + "/" + kind.String()) {
				path := ACLPath(pattern, kind, name)
				if v := read(d, path, DecodeACLs); v != nil && len(v.Value) > 0 {
					d.s.ACLs = append(d.s.ACLs, ACLs{Pattern: pattern, Type: kind, Name: name, Entries: v.Value})
				}
				for _, below := range d.t.Children(path) {
					d.problem(path+"/"+below, Orphan, errors.New("brokers ignore znodes nested under the ACL znode of another resource"))
				}
			}
		}
	}
}

// requests decodes the pending operations that were requested through ZooKeeper.
func (d *decoder) requests() {
	for path, into := range map[string]*[]Reassignment{ReassignmentsPath: &d.s.Reassignments, PreferredElectionPath: &d.s.Elections} {
		if n, ok := d.t.Get(path); !ok || isEmptyObject(n.Data) {
			continue
		}
		if v := read(d, path, DecodeReassignments); v != nil {
			*into = v.Value
		}
	}
	d.s.ISRChanges = len(d.t.Children(ISRChangesPath))
	d.s.LogDirFails = len(d.t.Children(LogDirEventsPath))
}
