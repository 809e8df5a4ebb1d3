package features

import (
	"context"
	"fmt"

	"kvorum/admin/connection"
	"kvorum/admin/metadata"
	"kvorum/internal/release"
	"kvorum/metadatalog/downgrade"
)

// DowngradeReport states whether a cluster can be downgraded to a release.
type DowngradeReport struct {
	Release string `json:"release"`
	Safe    bool   `json:"safe"`
	// Obstacles lists the features in use that the release lacks.
	Obstacles []downgrade.Obstacle `json:"obstacles"`
}

// CheckDowngrade lists the features in use that an earlier release of kvorum, such as "0.10.0", lacks. access.Brokers are controller addresses unless
// access.ThroughBrokers is set.
func CheckDowngrade(ctx context.Context, access connection.Access, name string) (*DowngradeReport, error) {
	controllers := access.Internal()
	to, err := release.Parse(name)
	if err != nil {
		return nil, err
	}
	state, err := metadata.CurrentState(ctx, controllers)
	if err != nil {
		return nil, fmt.Errorf("read the cluster metadata: %w", err)
	}
	found := downgrade.Check(downgrade.Cluster{Image: state.Image}, to)
	return &DowngradeReport{Release: to.String(), Safe: found == nil, Obstacles: append([]downgrade.Obstacle{}, found...)}, nil
}
