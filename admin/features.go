package admin

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/features"
)

// FeatureReport holds a cluster's feature levels and the available upgrades (KIP-584). See [features.Report].
type FeatureReport = features.Report

// FeatureState describes one feature of a cluster. See [features.State].
type FeatureState = features.State

// FeatureLevel is a level's number and its name, if it has one. See [features.Level].
type FeatureLevel = features.Level

// LevelOf returns the FeatureLevel for a level number of a feature. See [features.LevelOf].
func LevelOf(feature string, number int16) FeatureLevel { return features.LevelOf(feature, number) }

// LevelNews describes what a level enables. See [features.LevelNews].
type LevelNews = features.LevelNews

// NodeFeatures holds the feature levels that one node supports. See [features.NodeFeatures].
type NodeFeatures = features.NodeFeatures

// FeatureRange is an inclusive range of levels. See [features.Range].
type FeatureRange = features.Range

// Features returns the state of all features and the levels that each node supports. See [features.Describe].
func (c *Cluster) Features(ctx context.Context) (*FeatureReport, error) {
	return features.Describe(ctx, c)
}

// DowngradeReport states whether a cluster can be downgraded to a release. See [features.DowngradeReport].
type DowngradeReport = features.DowngradeReport

// CheckDowngrade lists the features in use that an earlier release of kvorum, such as "0.9.0", lacks. See [features.CheckDowngrade].
func (a Access) CheckDowngrade(ctx context.Context, release string) (*DowngradeReport, error) {
	return features.CheckDowngrade(ctx, a, release)
}

// Versions sends ApiVersions to one broker or controller. See [features.Versions].
func (a Access) Versions(ctx context.Context, address string) (*kmsg.ApiVersionsResponse, error) {
	return features.Versions(ctx, a, address)
}

// Direction is the kind of a feature level change. See [features.Direction].
type Direction = features.Direction

// Directions, with the values of the upgrade types in UpdateFeatures: upgrade, safe downgrade and unsafe downgrade.
const (
	Raise         Direction = features.Raise
	Lower         Direction = features.Lower
	LowerWithLoss Direction = features.LowerWithLoss
)

// FeatureChange is a change of a feature's level. See [features.Change].
type FeatureChange = features.Change

// PlanFeatures returns the changes that set features to the wanted levels. See [features.Plan].
func (c *Cluster) PlanFeatures(ctx context.Context, wanted map[string]int16) ([]FeatureChange, error) {
	return features.Plan(ctx, c, wanted)
}

// ChangeFeatures applies all of the changes atomically. See [features.Apply].
func (c *Cluster) ChangeFeatures(ctx context.Context, changes []FeatureChange, d Direction, dryRun bool) error {
	return features.Apply(ctx, c, changes, d, dryRun)
}

// FeaturesRefused returns the error in an UpdateFeatures response, or nil if the update succeeded. See [features.Rejected].
func FeaturesRefused(resp *kmsg.UpdateFeaturesResponse) error { return features.Rejected(resp) }

// UpdateFeatures sends req to address, which is a broker or the active controller. See [features.Update].
func (a Access) UpdateFeatures(ctx context.Context, address string, req *kmsg.UpdateFeaturesRequest, more ...kgo.Opt) (
	*kmsg.UpdateFeaturesResponse, error,
) {
	return features.Update(ctx, a, address, req, more...)
}

// Special node IDs for NodeAddress.
const (
	AnyNode          = features.AnyNode
	ActiveController = features.ActiveController
)

// NodeAddress returns the address of a broker or, if controllers is set, of a controller. See [features.NodeAddress].
func (a Access) NodeAddress(ctx context.Context, controllers bool, id int32) (string, error) {
	return features.NodeAddress(ctx, a, controllers, id)
}
