package lifecycle

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/incarnation"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/replication"
)

// NewRegistration returns the registration request (BrokerRegistration v4) for the broker of node, which starts with the identity start.
func NewRegistration(
	node *config.Node, clusterID string, start incarnation.Start, endpoints []image.Endpoint, directories []kafka.DirectoryID,
) *kmsg.BrokerRegistrationRequest {
	req := kmsg.NewPtrBrokerRegistrationRequest()
	req.BrokerID, req.ClusterID, req.IncarnationID = int32(node.ID), clusterID, start.ID
	start.Report(req)
	if rack := node.Broker.Rack; rack != "" {
		req.Rack = &rack
	}
	for _, e := range endpoints {
		l := kmsg.NewBrokerRegistrationRequestListener()
		l.Name, l.Host, l.Port, l.SecurityProtocol = e.Name, e.Host, e.Port, e.SecurityProtocol
		req.Listeners = append(req.Listeners, l)
	}
	for _, s := range append(image.BrokerFeatures(), replication.BrokerFeatures(node.Static)...) {
		f := kmsg.NewBrokerRegistrationRequestFeature()
		f.Name, f.MinSupportedVersion, f.MaxSupportedVersion = s.Name, s.MinSupportedVersion, s.MaxSupportedVersion
		req.Features = append(req.Features, f)
	}
	for _, id := range directories {
		req.LogDirs = append(req.LogDirs, id)
	}
	return req
}

// RegistrationOutdated reports whether, as a result of c, the broker's registration lacks log directories although the metadata.version supports them. This
// happens if the broker registered before an upgrade. The controllers can move leadership off a failed directory only if they know the directory (see
// BrokerRegistrationTracker in Apache Kafka).
func RegistrationOutdated(c *image.Changes, req *kmsg.BrokerRegistrationRequest) bool {
	lacks := func(im *image.Image) bool {
		own := im.Broker(kafka.BrokerID(req.BrokerID))
		return own != nil && own.IncarnationID == req.IncarnationID && len(own.Directories) == 0 && !im.MetadataVersion().Before(image.MV37IV2)
	}
	return lacks(c.New) && !lacks(c.Old)
}

// RegisteredAs reports whether the registration own matches req.
func RegisteredAs(own *image.Broker, req *kmsg.BrokerRegistrationRequest) bool {
	rack := func(r *string) string {
		if r == nil {
			return ""
		}
		return *r
	}
	listeners := func(l kmsg.BrokerRegistrationRequestListener, e image.Endpoint) bool {
		return l.Name == e.Name && l.Host == e.Host && l.Port == e.Port && l.SecurityProtocol == e.SecurityProtocol
	}
	features := func(f kmsg.BrokerRegistrationRequestFeature, r image.FeatureRange) bool {
		return f.Name == r.Name && f.MinSupportedVersion == r.MinSupportedVersion && f.MaxSupportedVersion == r.MaxSupportedVersion
	}
	directories := func(d [16]byte, id kafka.DirectoryID) bool { return kafka.DirectoryID(d) == id }
	return rack(own.Rack) == rack(req.Rack) && sameMembers(req.Listeners, own.Endpoints, listeners) &&
		sameMembers(req.Features, own.Features, features) && (len(own.Directories) == 0 || sameMembers(req.LogDirs, own.Directories, directories))
}

// sameMembers reports whether two lists without duplicates have the same elements, in any order.
func sameMembers[A, B any](a []A, b []B, same func(A, B) bool) bool {
	if len(a) != len(b) {
		return false
	}
	return !slices.ContainsFunc(a, func(x A) bool {
		return !slices.ContainsFunc(b, func(y B) bool { return same(x, y) })
	})
}
