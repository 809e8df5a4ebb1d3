package admin

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/internal/features"
)

// FeatureReport holds a cluster's feature levels and the available upgrades (KIP-584). See [features.Report].
type FeatureReport = features.Report

// FeatureState describes one feature of a cluster. See [features.State].
type FeatureState = features.State

// FeatureLevel is a level's number and its name, if it has one. See [features.Level].
type FeatureLevel = features.Level

// LevelOf returns the FeatureLevel for a level number of a feature.
func LevelOf(feature string, number int16) FeatureLevel { return features.LevelOf(feature, number) }

// LevelNews describes what a level enables. See [features.LevelNews].
type LevelNews = features.LevelNews

// NodeFeatures holds the feature levels that one node supports. See [features.NodeFeatures].
type NodeFeatures = features.NodeFeatures

// FeatureRange is an inclusive range of levels. See [features.Range].
type FeatureRange = features.Range

// Features returns the state of all features and the levels that each node supports.
func (c *Cluster) Features(ctx context.Context) (*FeatureReport, error) {
	return features.Describe(ctx, c.conn)
}

// DowngradeReport states whether a cluster can be downgraded to a release. See [features.DowngradeReport].
type DowngradeReport = features.DowngradeReport

// CheckDowngrade lists the features in use that an earlier release of kvorum, such as "0.9.0", lacks. a.Brokers are controller addresses unless
// a.ThroughBrokers is set.
func (a Access) CheckDowngrade(ctx context.Context, release string) (*DowngradeReport, error) {
	return features.CheckDowngrade(ctx, a.internal(), release)
}

// Versions sends ApiVersions to one broker or controller. The response lists the node's APIs, its supported features and the cluster's finalized
// levels.
func (a Access) Versions(ctx context.Context, address string) (*kmsg.ApiVersionsResponse, error) {
	return features.Versions(ctx, a.internal(), address)
}

// Direction is the kind of a feature level change.
type Direction = features.Direction

// Directions, with the values of the upgrade types in UpdateFeatures: upgrade, safe downgrade and unsafe downgrade.
const (
	Raise         Direction = features.Raise
	Lower         Direction = features.Lower
	LowerWithLoss Direction = features.LowerWithLoss
)

// FeatureChange is a change of a feature's level. See [features.Change].
type FeatureChange = features.Change

// PlanFeatures returns the changes that set features to the wanted levels. If wanted is empty, it plans an upgrade of every feature that all brokers
// serve, up to the default level of a new Apache Kafka cluster.
func (c *Cluster) PlanFeatures(ctx context.Context, wanted map[string]int16) ([]FeatureChange, error) {
	return features.Plan(ctx, c.conn, wanted)
}

// ChangeFeatures applies all of the changes atomically. If dryRun is set, the active controller only validates them.
func (c *Cluster) ChangeFeatures(ctx context.Context, changes []FeatureChange, d Direction, dryRun bool) error {
	return features.Apply(ctx, c.conn, changes, d, dryRun)
}

// FeaturesRefused returns the error in an UpdateFeatures response, or nil if the update succeeded.
func FeaturesRefused(resp *kmsg.UpdateFeaturesResponse) error { return features.Rejected(resp) }

// UpdateFeatures sends req to address, which is a broker or the active controller. It fails for Apache Kafka before 3.3, because version 0 of the
// request has no validate-only mode and would apply a dry run.
func (a Access) UpdateFeatures(ctx context.Context, address string, req *kmsg.UpdateFeaturesRequest, more ...kgo.Opt) (
	*kmsg.UpdateFeaturesResponse, error,
) {
	return features.Update(ctx, a.internal(), address, req, more...)
}

// Special node IDs for NodeAddress.
const (
	AnyNode          = features.AnyNode
	ActiveController = features.ActiveController
)

// NodeAddress returns the address of a broker or, if controllers is set, of a controller.
func (a Access) NodeAddress(ctx context.Context, controllers bool, id int32) (string, error) {
	return features.NodeAddress(ctx, a.internal(), controllers, id)
}
