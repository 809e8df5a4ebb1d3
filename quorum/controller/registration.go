package controller

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/brokerdefaults"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
	"kvorum/protocol/owntag"
)

// maxRegistrationItems limits the listeners, features and directories in one registration, because they are stored in every image and snapshot.
// Apache Kafka has no limit. Real brokers have a few listeners and features, and at most a few dozen disks.
const maxRegistrationItems = 1000

// RegisterBroker handles a broker registration (BrokerRegistration v0-v4; ClusterControlManager.registerBroker). The broker epoch of a new
// incarnation is in.NextOffset. The decision is not atomic: the registration is the last record, and a broker registers again if that record was not
// committed.
func RegisterBroker(in Input, req *kmsg.BrokerRegistrationRequest) (Decision, *kmsg.BrokerRegistrationResponse) {
	resp := kmsg.NewPtrBrokerRegistrationResponse()
	resp.Version = req.Version
	records, epoch, err := registerBroker(in, req)
	if err != nil {
		if resp.ErrorCode = int16(err.Code); err == errDecommissioned {
			resp.UnknownTags.Set(owntag.Decommissioned, nil)
		}
		return Decision{}, resp
	}
	resp.BrokerEpoch = int64(epoch)
	return Decision{Records: records}, resp
}

func registerBroker(in Input, req *kmsg.BrokerRegistrationRequest) ([]record.Message, kafka.BrokerEpoch, *errcode.Error) {
	id := kafka.BrokerID(req.BrokerID)
	existing := in.Image.Broker(id)
	if err := checkRegistration(in, req, existing); err != nil {
		return nil, 0, err
	}
	level := in.Image.MetadataVersion()
	r := &record.RegisterBrokerRecord{
		BrokerID: id, IncarnationID: req.IncarnationID, Rack: req.Rack, EndPoints: brokerEndpoints(req.Listeners),
		Features: brokerFeatures(req.Features), IsMigratingZkBroker: req.IsMigratingZkBroker,
	}
	if level >= image.MV37IV2 {
		r.LogDirs = directoryIDs(req.LogDirs)
	}
	pass := newPartitionPass(in)
	if existing == nil { // Restored metadata can have the entry of another broker with this ID.
		pass.records = append(pass.records, brokerdefaults.Record(in.Image, id, nil)...)
	}
	if existing != nil && existing.IncarnationID == kafka.UUID(req.IncarnationID) {
		// The same process is registering again, to add fields that the previous metadata.version did not support.
		r.BrokerEpoch, r.Fenced, r.InControlledShutdown = existing.Epoch, existing.Fenced, existing.InControlledShutdown
		if level >= image.MV43IV0 {
			r.CordonedLogDirs = existing.CordonedDirectories
		}
	} else {
		r.BrokerEpoch, r.Fenced = kafka.BrokerEpoch(in.NextOffset), true
		if existing != nil && !existing.Fenced && lostContact(in, existing) {
			pass.dead = id // checkRegistration allowed it to be replaced before its session expired
		}
		pass.noteFeatures(id, supportsLogRecovery(r.Features))
		pass.restarted(id, restartOf(in, existing, req))
	}
	return append(pass.records, record.Message{Record: r, Version: level.RegisterBrokerVersion()}), r.BrokerEpoch, nil
}

// checkRegistration applies the same rules as Apache Kafka, in the same order.
func checkRegistration(in Input, req *kmsg.BrokerRegistrationRequest, existing *image.Broker) *errcode.Error {
	if req.ClusterID != in.Settings.ClusterID {
		return errcode.New(errcode.InconsistentClusterID, "Expected cluster ID %s, but got cluster ID %s", in.Settings.ClusterID, req.ClusterID)
	}
	// On a combined node, the broker runs in the same process as this controller. An existing registration with another incarnation ID therefore belongs
	// to an earlier process, which cannot still be running.
	own := existing != nil && in.Settings.Combined && kafka.NodeID(existing.ID) == in.Settings.NodeID
	if existing != nil && existing.IncarnationID != kafka.UUID(req.IncarnationID) && !own && !provesExit(existing, req) &&
		sessionValid(in, existing) && !replacesBeforeExpiry(in, existing, directoryIDs(req.LogDirs)) {
		return errcode.New(errcode.DuplicateBrokerRegistration, "Another broker is registered with broker id %d. If the broker was recently restarted, this "+
			"resolves itself when the session of its previous process expires.", req.BrokerID)
	}
	if isDecommissioned(in.Image, req) {
		return errDecommissioned
	}
	if err := checkMode(in, req); err != nil {
		return err
	}
	if max(len(req.Listeners), len(req.Features), len(req.LogDirs)) > maxRegistrationItems {
		return errcode.New(errcode.InvalidRegistration, "More than %d listeners, features or directories in request", maxRegistrationItems)
	}
	if err := checkListeners(req.Listeners); err != nil {
		return err
	}
	if err := checkDirectories(in.Image, req); err != nil {
		return err
	}
	if RegistersUnsupportedRelease(in, req) {
		return errcode.New(errcode.UnsupportedVersion, "Unable to register because the broker runs an unsupported release.")
	}
	if f := FeatureThatExcludes(in, req); f != nil {
		return errcode.New(errcode.UnsupportedVersion, "Unable to register because the broker does not support %s, and %s.", f.Feature, f.InUse)
	}
	return checkBrokerFeatures(in, req)
}

func sessionValid(in Input, b *image.Broker) bool {
	return in.Sessions.Valid(b.ID, b.Epoch, in.NowMs, in.Settings.SessionTimeoutMs)
}

// checkListeners rejects duplicate listener names, which the record cannot store because it is keyed by name.
func checkListeners(listeners []kmsg.BrokerRegistrationRequestListener) *errcode.Error {
	seen := make(map[string]bool, len(listeners))
	for i := range listeners {
		name := listeners[i].Name
		if seen[name] {
			return errcode.New(errcode.InvalidRegistration, "Duplicate listener %s in request", name)
		}
		seen[name] = true
	}
	return nil
}

func checkDirectories(img *image.Image, req *kmsg.BrokerRegistrationRequest) *errcode.Error {
	if img.MetadataVersion() < image.MV37IV2 {
		return nil
	}
	dirs := directoryIDs(req.LogDirs)
	if len(dirs) == 0 {
		return errcode.New(errcode.InvalidRegistration, "No directories specified in request")
	}
	if slices.ContainsFunc(dirs, kafka.UUID.Reserved) {
		return errcode.New(errcode.InvalidRegistration, "Reserved directory ID in request")
	}
	mine := make(map[kafka.DirectoryID]bool, len(dirs))
	for _, dir := range dirs {
		mine[dir] = true
	}
	if len(mine) != len(dirs) {
		return errcode.New(errcode.InvalidRegistration, "Duplicate directory ID in request")
	}
	for other := range img.Brokers() {
		if other.ID == kafka.BrokerID(req.BrokerID) {
			continue
		}
		for _, dir := range other.Directories {
			if mine[dir] {
				return errcode.New(errcode.InvalidRegistration, "Broker %d is already registered with directory %s", other.ID, dir)
			}
		}
	}
	return nil
}

// checkBrokerFeatures verifies that the broker supports every finalized feature level, including kraft.version. A feature that the broker does not
// list is supported only at level 0.
func checkBrokerFeatures(in Input, req *kmsg.BrokerRegistrationRequest) *errcode.Error {
	listed := make(map[string]bool, len(req.Features))
	for i := range req.Features {
		f := &req.Features[i]
		if listed[f.Name] {
			return errcode.New(errcode.InvalidRegistration, "Duplicate feature %s in request", f.Name)
		}
		listed[f.Name] = true
		if err := checkFeature(f.Name, f.MinSupportedVersion, f.MaxSupportedVersion, finalizedLevel(in, f.Name)); err != nil {
			return err
		}
	}
	if !listed[image.FeatureMetadataVersion] {
		return errcode.New(errcode.InvalidRegistration, "Request features do not contain '%s'", image.FeatureMetadataVersion)
	}
	finalized := in.Image.Features()
	finalized[image.FeatureKRaftVersion] = in.KRaftVersion
	for _, name := range slices.Sorted(maps.Keys(finalized)) { // sorted so that the first error is deterministic
		if !listed[name] && finalized[name] != 0 {
			return checkFeature(name, 0, 0, finalized[name])
		}
	}
	return nil
}

func finalizedLevel(in Input, name string) int16 {
	if name == image.FeatureKRaftVersion {
		return in.KRaftVersion
	}
	return in.Image.FeatureLevel(name)
}

func checkFeature(name string, minLevel, maxLevel, finalized int16) *errcode.Error {
	if finalized >= minLevel && finalized <= maxLevel {
		return nil
	}
	return errcode.New(errcode.UnsupportedVersion, "Unable to register because the broker does not support finalized version %d of %s. "+
		"The broker wants a version between %d and %d, inclusive.", finalized, name, minLevel, maxLevel)
}

func brokerEndpoints(listeners []kmsg.BrokerRegistrationRequestListener) []image.Endpoint {
	out := make([]image.Endpoint, len(listeners))
	for i, l := range listeners {
		out[i] = image.Endpoint{Name: l.Name, Host: l.Host, Port: l.Port, SecurityProtocol: l.SecurityProtocol}
	}
	return out
}

func brokerFeatures(features []kmsg.BrokerRegistrationRequestFeature) []image.FeatureRange {
	out := make([]image.FeatureRange, len(features))
	for i, f := range features {
		out[i] = image.FeatureRange{Name: f.Name, MinSupportedVersion: f.MinSupportedVersion, MaxSupportedVersion: f.MaxSupportedVersion}
	}
	return out
}

// directoryIDs copies directory IDs from a request. It returns nil for a nil list.
func directoryIDs(ids [][16]byte) []kafka.DirectoryID {
	if ids == nil {
		return nil
	}
	out := make([]kafka.DirectoryID, len(ids))
	for i, id := range ids {
		out[i] = id
	}
	return out
}

// UnregisterBroker removes a broker from the cluster (UnregisterBroker v0). The broker may still be running, and the operator is responsible for
// stopping it.
func UnregisterBroker(in Input, req *kmsg.UnregisterBrokerRequest) (Decision, *kmsg.UnregisterBrokerResponse) {
	resp := kmsg.NewPtrUnregisterBrokerResponse()
	resp.Version = req.Version
	reject := func(err *errcode.Error) (Decision, *kmsg.UnregisterBrokerResponse) {
		resp.ErrorCode, resp.ErrorMessage = report(err)
		return Decision{}, resp
	}
	if err := in.Caller.authorizeCluster(opAlter); err != nil {
		return reject(err)
	}
	b := in.Image.Broker(kafka.BrokerID(req.BrokerID))
	if b == nil {
		return reject(errcode.New(errcode.BrokerIDNotRegistered, "Broker ID %d is not currently registered", req.BrokerID))
	}
	pass := newPartitionPass(in)
	pass.singleVisit = true
	pass.unregisterBroker(b)
	return pass.decision(), resp
}

// UnregisterController removes a controller's registration (UnregisterController v0, KIP-1312). A voter remains in the quorum, and a controller that
// is still running registers again.
func UnregisterController(in Input, req *kmsg.UnregisterControllerRequest) (Decision, *kmsg.UnregisterControllerResponse) {
	resp := req.ResponseKind().(*kmsg.UnregisterControllerResponse)
	id := kafka.NodeID(req.ControllerID)
	err := in.Caller.authorizeCluster(opAlter)
	switch {
	case err != nil:
	case id == in.Settings.NodeID:
		err = errcode.New(errcode.InvalidRequest, "Controller cannot unregister itself while it is active.")
	case in.Image.MetadataVersion().Before(image.MV44IV2):
		err = errcode.New(errcode.UnsupportedVersion, "The current MetadataVersion is too old to support controller unregistration.")
	case in.Image.Controller(id) == nil:
		err = errcode.New(errcode.ControllerIDNotRegistered, "Controller ID %d is not currently registered.", id)
	default:
		return Decision{Records: []record.Message{message(&record.UnregisterControllerRecord{ControllerID: id})}, Atomic: true}, resp
	}
	resp.ErrorCode, resp.ErrorMessage = report(err)
	return Decision{}, resp
}

// RegisterController records a running controller with its listeners and supported features (ControllerRegistration v0, KIP-919).
func RegisterController(in Input, req *kmsg.ControllerRegistrationRequest) (Decision, *kmsg.ControllerRegistrationResponse) {
	resp := kmsg.NewPtrControllerRegistrationResponse()
	resp.Version = req.Version
	reject := func(err *errcode.Error) (Decision, *kmsg.ControllerRegistrationResponse) {
		resp.ErrorCode, resp.ErrorMessage = report(err)
		return Decision{}, resp
	}
	if in.Image.MetadataVersion() < image.MV37IV0 {
		return reject(errcode.New(errcode.UnsupportedVersion, "The current MetadataVersion is too old to support controller registrations."))
	}
	if max(len(req.Listeners), len(req.Features)) > maxRegistrationItems {
		return reject(errcode.New(errcode.InvalidRegistration, "More than %d listeners or features in request", maxRegistrationItems))
	}
	r := &record.RegisterControllerRecord{
		ControllerID: kafka.NodeID(req.ControllerID), IncarnationID: req.IncarnationID, ZkMigrationReady: req.ZkMigrationReady,
	}
	for _, l := range req.Listeners {
		r.EndPoints = append(r.EndPoints, image.Endpoint{Name: l.Name, Host: l.Host, Port: l.Port, SecurityProtocol: l.SecurityProtocol})
	}
	for _, f := range req.Features {
		r.Features = append(r.Features,
			image.FeatureRange{Name: f.Name, MinSupportedVersion: f.MinSupportedVersion, MaxSupportedVersion: f.MaxSupportedVersion})
	}
	return Decision{Records: []record.Message{message(r)}, Atomic: true}, resp
}
