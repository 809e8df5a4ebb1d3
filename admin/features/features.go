package features

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/cluster"
	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// Report holds a cluster's feature levels and the available upgrades (KIP-584).
type Report struct {
	Features []State        `json:"features"`
	Nodes    []NodeFeatures `json:"nodes"`
}

// State describes one feature of a cluster.
type State struct {
	Name  string `json:"name"`
	Level Level  `json:"level"`
	// Highest is the highest level that the feature can be upgraded to now, together with metadata.version. It equals Level if no upgrade is possible.
	Highest Level `json:"highest"`
	// InTheWay explains what blocks a higher level: the nodes that do not support it, or the controller's error.
	InTheWay string `json:"in_the_way,omitempty"`
	// UnservedBy lists the brokers that accept the feature being enabled but do not serve its client API.
	UnservedBy []int32 `json:"unserved_by,omitempty"`
	// Next describes the higher levels.
	Next []LevelNews `json:"next,omitempty"`
}

// Level is a level's number and its name, if it has one.
type Level struct {
	Number int16  `json:"number"`
	Name   string `json:"name,omitempty"`
}

// String returns the level's name, or its number if it has no name.
func (l Level) String() string {
	if l.Name == "" {
		return fmt.Sprint(l.Number)
	}
	return l.Name
}

// LevelOf returns the Level for a level number of a feature.
func LevelOf(feature string, number int16) Level {
	l := Level{Number: number}
	if feature == image.FeatureMetadataVersion && number > 0 {
		l.Name = image.MetadataVersion(number).String()
	}
	return l
}

// LevelNews describes what a level enables.
type LevelNews struct {
	Level  Level  `json:"level"`
	Brings string `json:"brings"`
	// ForGood is set if the upgrade to this level is irreversible.
	ForGood bool `json:"for_good"`
}

// NodeFeatures holds the feature levels that one node supports.
type NodeFeatures struct {
	ID        int32            `json:"id"`
	Role      string           `json:"role"` // "broker" or "controller"; a combined node counts as a broker
	Supported map[string]Range `json:"supported,omitempty"`
	Error     string           `json:"error,omitempty"` // why the node could not be queried

	unserved []string // features whose client API the node does not serve
}

// Range is an inclusive range of levels.
type Range struct {
	Min int16 `json:"min"`
	Max int16 `json:"max"`
}

// featureAPIs maps a feature to the API through which clients use it.
var featureAPIs = map[string]kmsg.Key{
	image.FeatureTransactionVersion: kmsg.EndTxn, image.FeatureGroupVersion: kmsg.ConsumerGroupHeartbeat,
	image.FeatureShareVersion: kmsg.ShareGroupHeartbeat, image.FeatureStreamsVersion: kmsg.StreamsGroupHeartbeat,
}

// controllerTimeout is the timeout for querying controllers directly. It is short because controllers are often unreachable from an operator's
// machine, and the active controller validates upgrades for all of them anyway.
const controllerTimeout = 2 * time.Second

// Describe returns the state of all features and the levels that each node supports.
func Describe(ctx context.Context, cl connection.Cluster) (*Report, error) {
	c := conn.Of(cl)
	levels, err := finalized(ctx, c)
	if err != nil {
		return nil, err
	}
	nodes, err := nodesFeatures(ctx, c)
	if err != nil {
		return nil, err
	}
	report := &Report{Nodes: nodes}
	names := maps.Clone(levels)
	for _, n := range nodes {
		for name := range n.Supported {
			names[name] += 0
		}
	}
	// Other features depend on metadata.version, so they are validated together with its upgrade.
	metadata := stateOf(image.FeatureMetadataVersion, levels[image.FeatureMetadataVersion], nodes)
	validateUpgrade(ctx, c, &metadata, nil)
	var along []Change
	if metadata.Highest != metadata.Level {
		along = []Change{{Name: metadata.Name, To: metadata.Highest}}
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		f := metadata
		if name != metadata.Name {
			f = stateOf(name, levels[name], nodes)
			validateUpgrade(ctx, c, &f, along)
		}
		report.Features = append(report.Features, f)
	}
	return report, nil
}

// finalized returns the cluster's finalized feature levels, as reported by the bootstrap broker.
func finalized(ctx context.Context, c *conn.Cluster) (map[string]int16, error) {
	resp, err := Versions(ctx, c.Access, c.Access.Brokers[0])
	if err != nil {
		return nil, err
	}
	levels := map[string]int16{}
	for _, f := range resp.FinalizedFeatures {
		levels[f.Name] = f.MaxVersionLevel
	}
	return levels, nil
}

// Versions sends ApiVersions to one broker or controller. The response lists the node's APIs, its supported features and the cluster's finalized
// levels.
func Versions(ctx context.Context, access connection.Access, address string) (*kmsg.ApiVersionsResponse, error) {
	a := access.Internal()
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = conn.ClientID, "1"
	resp, err := conn.Send[*kmsg.ApiVersionsResponse](ctx, address, min(a.Timeout, conn.ResponseTimeout), req, a.ConnectOptions()...)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return nil, fmt.Errorf("describe the features of %s: %w", address, err)
	}
	return resp, nil
}

// nodesFeatures queries every broker and every dedicated controller.
func nodesFeatures(ctx context.Context, c *conn.Cluster) ([]NodeFeatures, error) {
	brokers, err := cluster.Registered(ctx, c)
	if err != nil {
		return nil, err
	}
	nodes := make([]NodeFeatures, len(brokers))
	var all sync.WaitGroup
	for i := range brokers {
		nodes[i] = NodeFeatures{ID: brokers[i].ID, Role: "broker"}
		all.Go(func() { nodes[i].query(ctx, c.Access, brokers[i].Address()) })
	}
	soon, cancel := context.WithTimeout(ctx, controllerTimeout)
	defer cancel()
	addresses := controllerAddresses(soon, c)
	for _, b := range brokers {
		delete(addresses, b.ID)
	}
	controllers := make([]NodeFeatures, len(addresses))
	for i, id := range slices.Sorted(maps.Keys(addresses)) {
		controllers[i] = NodeFeatures{ID: id, Role: "controller"}
		all.Go(func() { controllers[i].query(soon, c.Access, addresses[id]) })
	}
	all.Wait()
	nodes = append(nodes, controllers...)
	slices.SortStableFunc(nodes, func(a, b NodeFeatures) int { return cmp.Or(cmp.Compare(a.Role, b.Role), cmp.Compare(a.ID, b.ID)) })
	return nodes, nil
}

// controllerAddresses returns the controller addresses from DescribeQuorum. Apache Kafka before 3.9 reports none.
func controllerAddresses(ctx context.Context, c *conn.Cluster) map[int32]string {
	found := map[int32]string{}
	quorum, _, err := c.Access.DescribeQuorum(ctx, false)
	if err != nil {
		return found // a later request to the active controller reports the failure
	}
	for _, n := range quorum.Nodes {
		if len(n.Listeners) > 0 {
			found[n.NodeID] = kafka.HostPort(n.Listeners[0].Host, n.Listeners[0].Port)
		}
	}
	return found
}

// Unserved reports whether the broker accepts the feature being enabled but does not serve its client API.
func (n *NodeFeatures) Unserved(feature string) bool { return slices.Contains(n.unserved, feature) }

func (n *NodeFeatures) query(ctx context.Context, a conn.Access, address string) {
	resp, err := Versions(ctx, a, address)
	if err != nil {
		n.Error = conn.Reason(errors.Unwrap(err))
		return
	}
	n.Supported = map[string]Range{}
	for _, f := range resp.SupportedFeatures {
		n.Supported[f.Name] = Range{f.MinVersion, f.MaxVersion}
	}
	for _, name := range slices.Sorted(maps.Keys(featureAPIs)) {
		served := slices.ContainsFunc(resp.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == int16(featureAPIs[name]) })
		if n.Role == "broker" && n.Supported[name].Max > 0 && !served {
			n.unserved = append(n.unserved, name)
		}
	}
}

// stateOf returns the state of a feature according to the nodes that responded.
func stateOf(name string, level int16, nodes []NodeFeatures) State {
	f := State{Name: name, Level: LevelOf(name, level), Next: levelsAbove(name, level)}
	latest, minimum := level, int16(-1)
	if len(f.Next) > 0 {
		latest = f.Next[len(f.Next)-1].Level.Number
	}
	for _, n := range nodes {
		latest = max(latest, n.Supported[name].Max)
	}
	behind := map[int16][]string{}
	for _, n := range nodes {
		if n.Supported == nil {
			continue
		}
		maximum := n.Supported[name].Max
		if minimum < 0 || maximum < minimum {
			minimum = maximum
		}
		if maximum < latest {
			behind[maximum] = append(behind[maximum], fmt.Sprintf("%s %d", n.Role, n.ID))
		}
		if n.Unserved(name) {
			f.UnservedBy = append(f.UnservedBy, n.ID)
		}
	}
	f.Highest = LevelOf(name, max(level, minimum))
	var all []string
	for _, maximum := range slices.Sorted(maps.Keys(behind)) {
		all = append(all, fmt.Sprintf("%s: highest supported level is %s", strings.Join(behind[maximum], ", "), LevelOf(name, maximum)))
	}
	f.InTheWay = strings.Join(all, "; ")
	return f
}

// validateUpgrade lowers f.Highest to the highest level that the active controller accepts in a dry run. The controller also knows the nodes that did not
// respond. The dry run includes the changes in along.
func validateUpgrade(ctx context.Context, c *conn.Cluster, f *State, along []Change) {
	for to := f.Highest.Number; to > f.Level.Number; to-- {
		_, err := send(ctx, c, append([]Change{{Name: f.Name, To: LevelOf(f.Name, to)}}, along...), Raise, true)
		if err == nil || !errors.Is(err, kerr.InvalidUpdateVersion) { // if the caller may not validate, trust the nodes
			f.Highest = LevelOf(f.Name, to)
			return
		}
		f.Highest, f.InTheWay = f.Level, controllerReason(err)
	}
}

// controllerReason extracts the controller's explanation from an UpdateFeatures error.
func controllerReason(err error) string {
	message := err.Error()
	for _, before := range []string{"the following feature had an error: ", "for feature "} {
		if _, after, found := strings.Cut(message, before); found {
			message = after
		}
	}
	if _, after, found := strings.Cut(message, ". "); found && !strings.HasPrefix(message, "Unsupported") {
		message = after
	}
	return message
}
