package core

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

// minRegistrationVersion is the first metadata.version at which controllers
// register (KIP-919).
const minRegistrationVersion = image.MV37IV0

// Registration returns the registration request that this controller must send. It returns nil if im already has the registration or its
// metadata.version does not support controller registration.
func (c *Config) Registration(im *image.Image) *kmsg.ControllerRegistrationRequest {
	r := im.Controller(c.Self)
	if im.MetadataVersion() < minRegistrationVersion || r != nil && r.IncarnationID == c.Incarnation {
		return nil
	}
	req := kmsg.NewPtrControllerRegistrationRequest()
	req.ControllerID = int32(c.Self)
	req.IncarnationID = c.Incarnation
	req.ZkMigrationReady = c.Settings.ZooKeeperMigration
	for _, e := range c.Endpoints {
		l := kmsg.NewControllerRegistrationRequestListener()
		l.Name, l.Host, l.Port, l.SecurityProtocol = e.Name, e.Host, e.Port, e.SecurityProtocol
		req.Listeners = append(req.Listeners, l)
	}
	own := []image.FeatureRange{
		{Name: image.FeatureControllerState, MaxSupportedVersion: 1}, {Name: image.FeatureMirror, MaxSupportedVersion: 1},
		{Name: image.FeatureProducerReset, MaxSupportedVersion: 1}, {Name: image.FeatureHistory, MaxSupportedVersion: 1},
	}
	for _, f := range slices.Concat(c.Settings.ControllerFeatures, own) {
		k := kmsg.NewControllerRegistrationRequestFeature()
		k.Name, k.MinSupportedVersion, k.MaxSupportedVersion = f.Name, f.MinSupportedVersion, f.MaxSupportedVersion
		req.Features = append(req.Features, k)
	}
	return req
}

// VoterEndpoints returns this controller's listeners in voter set form. If changes is true, meaning that dynamic reconfiguration is enabled, the
// result includes the Raft address.
func (c *Config) VoterEndpoints(changes bool) []record.VoterEndpoint {
	out := make([]record.VoterEndpoint, len(c.Endpoints))
	for i, e := range c.Endpoints {
		out[i] = record.VoterEndpoint{Name: e.Name, Host: e.Host, Port: e.Port}
	}
	if changes {
		out = withRaftEndpoint(out, c.RaftAddress)
	}
	return out
}
