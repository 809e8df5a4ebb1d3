package controller

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/balancerstate"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// AcceptsReplicas reports whether new replicas may be placed on a registered broker: it is not being decommissioned, and has a log directory that is not
// cordoned.
func AcceptsReplicas(im *image.Image, b *image.Broker) bool {
	return !allCordoned(b) && !balancerstate.Decommissions.Has(im, b.ID)
}

// checkNotDecommissioning rejects a new replica on a broker that is being decommissioned. The balancer relies on this when it unregisters a broker that
// was empty in an earlier image.
func checkNotDecommissioning(im *image.Image, id kafka.BrokerID) *errcode.Error {
	if balancerstate.Decommissions.Has(im, id) {
		return errcode.New(errcode.InvalidReplicaAssignment, "The manual partition assignment includes broker %d, but it is being decommissioned.", id)
	}
	return nil
}

// errDecommissioned rejects the registration of a decommissioned broker. A kvorum broker registers again as soon as it loses its registration, and any
// broker does so when it restarts.
var errDecommissioned = errcode.New(errcode.InvalidRegistration, "The broker was decommissioned.")

// isDecommissioned reports whether a registration comes from a decommissioned broker. The ID remains usable by a process with other log directories.
func isDecommissioned(im *image.Image, req *kmsg.BrokerRegistrationRequest) bool {
	d, _ := balancerstate.Decommissions.Get(im, kafka.BrokerID(req.BrokerID))
	return d.Finished() &&
		(d.Incarnation == req.IncarnationID || slices.ContainsFunc(req.LogDirs, func(dir [16]byte) bool { return slices.Contains(d.Directories, dir) }))
}
