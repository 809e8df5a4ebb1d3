package admin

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

	"kvorum/internal/kafka"
	"kvorum/internal/sorting"
	"kvorum/metadatalog/image"
)

// FeatureReport is at which levels a cluster is, and how far it could go (KIP-584).
type FeatureReport struct {
	Features []FeatureState `json:"features"`
	Nodes    []NodeFeatures `json:"nodes"`
}

// FeatureState is one feature of a cluster.
type FeatureState struct {
	Name  string       `json:"name"`
	Level FeatureLevel `json:"level"`
	// Highest is what it can be raised to now: Level itself where it cannot be.
	Highest FeatureLevel `json:"highest"`
	// InTheWay says who supports less than others do, or what the controllers say.
	InTheWay string `json:"in_the_way,omitempty"`
	// UnservedBy are brokers that can be in the cluster at such a level and yet do not have
	// what clients know the feature for.
	UnservedBy []int32 `json:"unserved_by,omitempty"`
	// Next are the levels above, with what each brings.
	Next []LevelNews `json:"next,omitempty"`
}

// FeatureLevel is a level as JSON has it, with its name where it has one.
type FeatureLevel struct {
	Number int16  `json:"number"`
	Name   string `json:"name,omitempty"`
}

// String is what people call the level.
func (l FeatureLevel) String() string {
	if l.Name == "" {
		return fmt.Sprint(l.Number)
	}
	return l.Name
}

// LevelOf is a level of a feature.
func LevelOf(feature string, number int16) FeatureLevel {
	l := FeatureLevel{Number: number}
	if feature == image.FeatureMetadataVersion && number > 0 {
		l.Name = image.MetadataVersion(number).String()
	}
	return l
}

// LevelNews is what a level brings.
type LevelNews struct {
	Level  FeatureLevel `json:"level"`
	Brings string       `json:"brings"`
	// ForGood says that there is no way back from it.
	ForGood bool `json:"for_good"`
}

// NodeFeatures is what one node supports.
type NodeFeatures struct {
	ID        int32                   `json:"id"`
	Role      string                  `json:"role"` // broker or controller; a node that is both is a broker
	Supported map[string]FeatureRange `json:"supported,omitempty"`
	Error     string                  `json:"error,omitempty"` // it was not asked, or has not answered

	unserved []string // features without the request that clients know them for
}

// FeatureRange are the levels from one to another.
type FeatureRange struct {
	Min int16 `json:"min"`
	Max int16 `json:"max"`
}

// knownFor is the request by which clients use a feature.
var knownFor = map[string]kmsg.Key{
	image.FeatureTransactionVersion: kmsg.EndTxn, image.FeatureGroupVersion: kmsg.ConsumerGroupHeartbeat,
	image.FeatureShareVersion: kmsg.ShareGroupHeartbeat, image.FeatureStreamsVersion: kmsg.StreamsGroupHeartbeat,
}

// controllerPatience is how long controllers are asked: from where people are they often
// cannot be reached, and the active one speaks for them all the same.
const controllerPatience = 2 * time.Second

// Features tells of all features, and asks each node for what it supports.
func (c *Cluster) Features(ctx context.Context) (*FeatureReport, error) {
	levels, err := c.finalized(ctx)
	if err != nil {
		return nil, err
	}
	nodes, err := c.nodesFeatures(ctx)
	if err != nil {
		return nil, err
	}
	report := &FeatureReport{Nodes: nodes}
	names := maps.Clone(levels)
	for _, n := range nodes {
		for name := range n.Supported {
			names[name] += 0
		}
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		f := stateOf(name, levels[name], nodes)
		c.try(ctx, &f)
		report.Features = append(report.Features, f)
	}
	return report, nil
}

// finalized are the levels of the cluster, as the broker says that answered first.
func (c *Cluster) finalized(ctx context.Context) (map[string]int16, error) {
	resp, err := c.access.Versions(ctx, c.access.Brokers[0])
	if err != nil {
		return nil, err
	}
	levels := map[string]int16{}
	for _, f := range resp.FinalizedFeatures {
		levels[f.Name] = f.MaxVersionLevel
	}
	return levels, nil
}

// Versions asks one node, a broker or a controller, which requests it serves, which features it
// supports, and at which levels the cluster is.
func (a Access) Versions(ctx context.Context, address string) (*kmsg.ApiVersionsResponse, error) {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = clientID, "1"
	resp, err := ask[*kmsg.ApiVersionsResponse](ctx, address, min(a.Timeout, patience), req, a.reach()...)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return nil, fmt.Errorf("ask %s for its features: %w", address, err)
	}
	return resp, nil
}

// nodesFeatures asks every broker, and the controllers that are none.
func (c *Cluster) nodesFeatures(ctx context.Context) ([]NodeFeatures, error) {
	brokers, err := c.registered(ctx)
	if err != nil {
		return nil, err
	}
	var nodes []NodeFeatures
	var addresses []string
	for i := range brokers {
		nodes, addresses = append(nodes, NodeFeatures{ID: brokers[i].ID, Role: "broker"}), append(addresses, brokers[i].address())
	}
	soon, cancel := context.WithTimeout(ctx, controllerPatience)
	defer cancel()
	for id, address := range c.controllerAddresses(soon) {
		if !slices.ContainsFunc(brokers, func(b BrokerInfo) bool { return b.ID == id }) {
			nodes, addresses = append(nodes, NodeFeatures{ID: id, Role: "controller"}), append(addresses, address)
		}
	}
	var all sync.WaitGroup
	for i := range nodes {
		all.Go(func() {
			within := ctx
			if nodes[i].Role == "controller" {
				within = soon
			}
			nodes[i].ask(within, c.access, addresses[i])
		})
	}
	all.Wait()
	sorting.Stably(nodes, func(a, b NodeFeatures) int { return cmp.Or(cmp.Compare(a.Role, b.Role), cmp.Compare(a.ID, b.ID)) })
	return nodes, nil
}

// controllerAddresses are those that the quorum tells of, none where it does not (before Kafka 3.9).
func (c *Cluster) controllerAddresses(ctx context.Context) map[int32]string {
	found := map[int32]string{}
	quorum, _, err := quorumFrom(ctx, c.access.Brokers[0], false, controllerPatience, c.access.reach()...)
	if err != nil {
		return found // the active controller is asked for more, and then it is told
	}
	for _, n := range quorum.Nodes {
		if len(n.Listeners) > 0 {
			found[n.NodeID] = kafka.HostPort(n.Listeners[0].Host, n.Listeners[0].Port)
		}
	}
	return found
}

// Unserved reports whether a broker can be in a cluster where a feature is on, and does not have
// the request that clients know it for.
func (n *NodeFeatures) Unserved(feature string) bool { return slices.Contains(n.unserved, feature) }

func (n *NodeFeatures) ask(ctx context.Context, a Access, address string) {
	resp, err := a.Versions(ctx, address)
	if err != nil {
		n.Error = reason(errors.Unwrap(err))
		return
	}
	n.Supported = map[string]FeatureRange{}
	for _, f := range resp.SupportedFeatures {
		n.Supported[f.Name] = FeatureRange{f.MinVersion, f.MaxVersion}
	}
	for _, name := range slices.Sorted(maps.Keys(knownFor)) {
		served := slices.ContainsFunc(resp.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == int16(knownFor[name]) })
		if n.Role == "broker" && n.Supported[name].Max > 0 && !served {
			n.unserved = append(n.unserved, name)
		}
	}
}

// stateOf is what the nodes that have answered say of a feature.
func stateOf(name string, level int16, nodes []NodeFeatures) FeatureState {
	f := FeatureState{Name: name, Level: LevelOf(name, level), Next: newsAbove(name, level)}
	newest, least := level, int16(-1)
	if len(f.Next) > 0 {
		newest = f.Next[len(f.Next)-1].Level.Number
	}
	for _, n := range nodes {
		newest = max(newest, n.Supported[name].Max)
	}
	behind := map[int16][]string{}
	for _, n := range nodes {
		if n.Supported == nil {
			continue
		}
		most := n.Supported[name].Max
		if least < 0 || most < least {
			least = most
		}
		if most < newest {
			behind[most] = append(behind[most], fmt.Sprintf("%s %d", n.Role, n.ID))
		}
		if n.Unserved(name) {
			f.UnservedBy = append(f.UnservedBy, n.ID)
		}
	}
	f.Highest = LevelOf(name, max(level, least))
	var all []string
	for _, most := range slices.Sorted(maps.Keys(behind)) {
		all = append(all, fmt.Sprintf("%s: not above %s", strings.Join(behind[most], ", "), LevelOf(name, most)))
	}
	f.InTheWay = strings.Join(all, "; ")
	return f
}

// try has the active controller say whether a feature can be raised as far as the nodes say that
// have answered, or how far: it knows them all.
func (c *Cluster) try(ctx context.Context, f *FeatureState) {
	for to := f.Highest.Number; to > f.Level.Number; to-- {
		err := c.ChangeFeatures(ctx, []FeatureChange{{Name: f.Name, To: LevelOf(f.Name, to)}}, Raise, true)
		if err == nil || !errors.Is(err, kerr.InvalidUpdateVersion) { // who may not ask is told what the nodes say
			f.Highest = LevelOf(f.Name, to)
			return
		}
		f.Highest, f.InTheWay = f.Level, wordsOf(err)
	}
}

// wordsOf are the controller's own about the feature in question.
func wordsOf(err error) string {
	said := err.Error()
	for _, before := range []string{"the following feature had an error: ", "for feature "} {
		if _, after, found := strings.Cut(said, before); found {
			said = after
		}
	}
	if _, after, found := strings.Cut(said, ". "); found && !strings.HasPrefix(said, "Unsupported") {
		said = after
	}
	return said
}
