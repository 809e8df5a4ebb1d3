package features

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/connection"
	"kvorum/admin/internal/brokererror"
	"kvorum/admin/internal/conn"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol"
	"kvorum/protocol/owntag"
)

// Direction is the kind of a feature level change.
type Direction int8

// Directions, with the values of the upgrade types in UpdateFeatures: upgrade, safe downgrade and unsafe downgrade.
const (
	Raise         Direction = 1
	Lower         Direction = 2
	LowerWithLoss Direction = 3
)

// Change is a change of a feature's level.
type Change struct {
	Name string `json:"name"`
	From Level  `json:"from"`
	To   Level  `json:"to"`
	// Brings describes the levels that an upgrade enables.
	Brings []LevelNews `json:"brings,omitempty"`
}

// ForGood reports whether the change is irreversible.
func (f *Change) ForGood() bool {
	return slices.ContainsFunc(f.Brings, func(n LevelNews) bool { return n.ForGood })
}

// Plan returns the changes that set features to the wanted levels. If wanted is empty, it plans an upgrade of every feature that all brokers
// serve, up to the default level of a new Apache Kafka cluster.
func Plan(ctx context.Context, c connection.Cluster, wanted map[string]int16) ([]Change, error) {
	if len(wanted) == 0 {
		report, err := Describe(ctx, c)
		if err != nil {
			return nil, err
		}
		return raisable(report), nil
	}
	levels, err := finalized(ctx, conn.Of(c))
	if err != nil {
		return nil, err
	}
	changes := []Change{}
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		if levels[name] != wanted[name] {
			changes = append(changes, changeOf(name, levels[name], wanted[name]))
		}
	}
	return changes, nil
}

func changeOf(name string, from, to int16) Change {
	f := Change{Name: name, From: LevelOf(name, from), To: LevelOf(name, to)}
	for _, n := range levelsAbove(name, from) {
		if n.Level.Number <= to {
			f.Brings = append(f.Brings, n)
		}
	}
	return f
}

// raisable returns the upgrades to Apache Kafka's default levels for the highest metadata.version that this cluster supports.
func raisable(report *Report) []Change {
	changes, usual := []Change{}, map[string]int16{}
	for _, f := range report.Features {
		if f.Name == image.FeatureMetadataVersion {
			usual[f.Name] = f.Highest.Number
			for _, s := range image.KafkaFeatures(image.MetadataVersion(f.Highest.Number)) {
				usual[s.Name] = s.Level
			}
		}
	}
	for _, f := range report.Features {
		if to := min(f.Highest.Number, usual[f.Name]); to > f.Level.Number && len(f.UnservedBy) == 0 {
			changes = append(changes, changeOf(f.Name, f.Level.Number, to))
		}
	}
	return changes
}

// Apply applies all of the changes atomically. If dryRun is set, the active controller only validates them.
func Apply(ctx context.Context, cl connection.Cluster, changes []Change, d Direction, dryRun bool) error {
	c := conn.Of(cl)
	if d == Raise && slices.ContainsFunc(changes, func(f Change) bool { return f.Name == image.FeatureELRVersion && f.To.Number > 0 }) {
		if err := prepareELR(ctx, c, changes, dryRun); err != nil || dryRun {
			return err
		}
	}
	_, err := send(ctx, c, changes, d, dryRun)
	return err
}

// send sends the changes in one UpdateFeatures request. keepsMinISR is true if the controller has accepted them and preserves min.insync.replicas itself.
func send(ctx context.Context, c *conn.Cluster, changes []Change, d Direction, dryRun bool) (keepsMinISR bool, err error) {
	req := kmsg.NewPtrUpdateFeaturesRequest()
	req.UnknownTags.Set(owntag.MinISR, nil)
	req.ValidateOnly, req.TimeoutMillis = dryRun, int32(min(c.Access.Timeout, time.Hour).Milliseconds())
	for _, change := range changes {
		u := kmsg.NewUpdateFeaturesRequestFeatureUpdate()
		u.Feature, u.MaxVersionLevel, u.UpgradeType, u.AllowDowngrade = change.Name, change.To.Number, int8(d), d != Raise
		req.FeatureUpdates = append(req.FeatureUpdates, u)
	}
	within, cancel := c.Within(ctx)
	defer cancel()
	resp, err := Update(within, c.Access, c.Access.Brokers[0], req, kgo.WithHooks(&c.ForwardedTracker))
	if err != nil {
		return false, err
	}
	_, keepsMinISR = protocol.Tagged(&resp.UnknownTags, owntag.MinISR)
	return keepsMinISR, Rejected(resp)
}

// Rejected returns the error in an UpdateFeatures response, or nil if the update succeeded.
func Rejected(resp *kmsg.UpdateFeaturesResponse) error {
	reported := func(text *string) string {
		if text == nil {
			return ""
		}
		return *text
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return brokererror.WithMessage(err, reported(resp.ErrorMessage))
	}
	for _, r := range resp.Results { // Apache Kafka before 4.0
		if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
			return brokererror.WithMessage(err, reported(r.ErrorMessage))
		}
	}
	return nil
}

// Update sends req to address, which is a broker or the active controller. It fails for Apache Kafka before 3.3, because version 0 of the
// request has no validate-only mode and would apply a dry run.
func Update(ctx context.Context, access connection.Access, address string, req *kmsg.UpdateFeaturesRequest, more ...kgo.Opt) (
	*kmsg.UpdateFeaturesResponse, error,
) {
	a := access.Internal()
	served, err := Versions(ctx, a, address)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(served.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == req.Key() })
	if i < 0 || served.ApiKeys[i].MaxVersion < 1 {
		return nil, fmt.Errorf("%s runs Apache Kafka older than 3.3: use that release's tools to change features", address)
	}
	resp, err := conn.Send[*kmsg.UpdateFeaturesResponse](ctx, address, a.Timeout, req, append(a.ConnectOptions(), more...)...)
	if err != nil {
		return nil, fmt.Errorf("change features: %w", err)
	}
	return resp, nil
}

// Special node IDs for NodeAddress.
const (
	AnyNode          int32 = -1
	ActiveController int32 = -2
)

// NodeAddress returns the address of a broker or, if controllers is set, of a controller.
func NodeAddress(ctx context.Context, access connection.Access, controllers bool, id int32) (string, error) {
	a := access.Internal()
	req := kmsg.NewPtrDescribeClusterRequest()
	if controllers {
		req.EndpointType = 2
	}
	type answer struct {
		from  string
		known *kmsg.DescribeClusterResponse
	}
	got, failed := conn.FirstSuccess(ctx, a.Brokers, func(ctx context.Context, address string) (answer, error) {
		resp, err := conn.Send[*kmsg.DescribeClusterResponse](ctx, address, min(a.Timeout, conn.ResponseTimeout), req, a.ConnectOptions()...)
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		return answer{address, resp}, err
	}, func(answer) {})
	switch {
	case failed != nil:
		return "", conn.UnreachableError(a.Brokers, failed)
	case id == AnyNode:
		return got.from, nil
	case id == ActiveController:
		id = got.known.ControllerID
	}
	address, exists := conn.AddressesOf(got.known)[kafka.NodeID(id)]
	if !exists {
		return "", fmt.Errorf("node %d not found in the cluster metadata from %s", id, got.from)
	}
	return address, nil
}
