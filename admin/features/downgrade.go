package features

import (
	"context"
	"errors"
	"fmt"

	"kvorum/admin/connection"
	"kvorum/admin/metadata"
	"kvorum/admin/quorum"
	"kvorum/admin/undelete"
	"kvorum/internal/kafka"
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

// CheckDowngrade lists the features in use that an earlier release of kvorum, such as "0.9.0", lacks. access.Brokers are controller addresses unless
// access.ThroughBrokers is set.
func CheckDowngrade(ctx context.Context, access connection.Access, name string) (*DowngradeReport, error) {
	controllers := access.Internal()
	to, err := release.Parse(name)
	if err != nil {
		return nil, err
	}
	status, err := quorum.Describe(ctx, controllers)
	if err != nil {
		return nil, err
	}
	state, err := metadata.CurrentState(ctx, controllers)
	if err != nil {
		return nil, fmt.Errorf("read the cluster metadata: %w", err)
	}
	c := downgrade.Cluster{Image: state.Image, VotersChanged: status.Changed != nil && *status.Changed}
	if to < release.V090 && !c.Image.HasTieredTopic() && c.Image.TopicByName(kafka.RemoteMetadataTopic) != nil {
		if !controllers.ThroughBrokers {
			return nil, errors.New("the cluster has used tiered storage, and only brokers can list deleted tiered topics: connect to a broker instead")
		}
		if c.DeletedTiered, err = undelete.RestorableTieredTopic(ctx, controllers); err != nil {
			return nil, fmt.Errorf("list the deleted tiered topics: %w", err)
		}
	}
	found := downgrade.Check(c, to)
	return &DowngradeReport{Release: to.String(), Safe: found == nil, Obstacles: append([]downgrade.Obstacle{}, found...)}, nil
}
