package controller

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/minisr"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/replication"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/protocol/owntag"
)

// upgradeType specifies how a feature level may change (FeatureUpdate.UpgradeType).
type upgradeType int8

const (
	upgradeOnly     upgradeType = 1
	safeDowngrade   upgradeType = 2
	unsafeDowngrade upgradeType = 3
)

// UpdateFeatures handles an UpdateFeatures request (key 57, versions 0 to 2). It applies either all updates in the request or none
// (FeatureControlManager, KIP-584, KIP-778).
func UpdateFeatures(in Input, req *kmsg.UpdateFeaturesRequest) (Decision, *kmsg.UpdateFeaturesResponse) {
	res := req.ResponseKind().(*kmsg.UpdateFeaturesResponse)
	if err := in.Caller.authorizeCluster(opAlter); err != nil {
		res.ErrorCode, res.ErrorMessage = report(err)
		return Decision{}, res
	}
	records, err := featureUpdates(in, req)
	if err != nil {
		err.Message = "The update failed for all features since the following feature had an error: " + err.Message
		res.ErrorCode, res.ErrorMessage = report(err)
		return Decision{}, res
	}
	if req.Version <= 1 { // later versions have only a top-level result
		for _, u := range req.FeatureUpdates {
			r := kmsg.NewUpdateFeaturesResponseResult()
			none := errcode.None.String() // as in Apache Kafka
			r.Feature, r.ErrorMessage = u.Feature, &none
			res.Results = append(res.Results, r)
		}
	}
	if _, queried := protocol.Tagged(&req.UnknownTags, owntag.MinISR); queried {
		res.UnknownTags.Set(owntag.MinISR, nil)
	}
	if req.ValidateOnly {
		return Decision{}, res
	}
	return Decision{Records: records, Atomic: true}, res
}

// featureUpdates returns the records for all updates in a request.
func featureUpdates(in Input, req *kmsg.UpdateFeaturesRequest) ([]record.Message, *errcode.Error) {
	proposed := in.Image.Features()
	for _, u := range req.FeatureUpdates {
		proposed[u.Feature] = u.MaxVersionLevel
	}
	var records []record.Message
	for i, u := range req.FeatureUpdates {
		if updates(req.FeatureUpdates[i+1:], u.Feature) {
			continue // the last update of a feature wins
		}
		kind := upgradeType(u.UpgradeType)
		if req.Version == 0 { // KIP-778 defines this mapping for version 0
			kind = upgradeOnly
			if u.AllowDowngrade {
				kind = safeDowngrade
			}
		}
		r, err := featureUpdate(in, u.Feature, u.MaxVersionLevel, kind, proposed)
		if err != nil {
			return nil, err
		}
		if r != nil {
			records = append(records, message(r))
		}
	}
	if in.Image.ELREnabled() && proposed[image.FeatureELRVersion] == 0 && replication.HasPlaceholder(in.Image) {
		return append(records, configRecord(image.Resource{Type: image.ResourceBroker}, minISRKey, new(replication.MarkedPlaceholder()))), nil
	}
	if !enablesELR(req) {
		return records, nil
	}
	// This check comes last, so that its error code tells a client that the levels are valid.
	prerequisites, err := elrPrerequisites(in)
	if err != nil {
		return nil, errcode.New(errcode.FeatureUpdateFailed, "Cannot enable %s: %v.", image.FeatureELRVersion, err)
	}
	return append(prerequisites, records...), nil
}

func updates(all []kmsg.UpdateFeaturesRequestFeatureUpdate, feature string) bool {
	return slices.ContainsFunc(all, func(u kmsg.UpdateFeaturesRequestFeatureUpdate) bool {
		return u.Feature == feature
	})
}

func invalidFeatureUpdate(feature string, level int16, reason string) *errcode.Error {
	return errcode.New(errcode.InvalidUpdateVersion, "Invalid update version %d for feature %s. %s", level, feature, reason)
}

// featureUpdate validates one update and returns its record. A nil record with a nil error means that there is nothing to write.
func featureUpdate(in Input, feature string, level int16, kind upgradeType, proposed map[string]int16) (record.Record, *errcode.Error) {
	current := in.Image.FeatureLevel(feature)
	if feature == image.FeatureKRaftVersion {
		current = in.KRaftVersion // not in the image
	}
	if reason := invalidChangeReason(in, feature, level, current, kind); reason != "" {
		return nil, invalidFeatureUpdate(feature, level, reason)
	}
	switch feature {
	case image.FeatureMetadataVersion:
		if err := checkMetadataVersion(in.Image, image.MetadataVersion(level), kind); err != nil {
			return nil, err
		}
	case image.FeatureKRaftVersion:
		return kraftUpdate(level, current, kind)
	default:
		if reason := unmetDependency(feature, level, proposed); reason != "" {
			return nil, invalidFeatureUpdate(feature, level, reason)
		}
	}
	return &record.FeatureLevelRecord{Name: feature, FeatureLevel: level}, nil
}

// invalidChangeReason returns the reason why a feature cannot change to level, or "" if it can.
func invalidChangeReason(in Input, feature string, level, current int16, kind upgradeType) string {
	if kind < upgradeOnly || kind > unsafeDowngrade {
		return "The controller does not support the given upgrade type."
	}
	if level < 0 {
		return "A feature version cannot be less than 0."
	}
	if reason := unsupportedBy(in, feature, level); reason != "" {
		return reason
	}
	switch {
	case level < current && kind == upgradeOnly:
		return "Can't downgrade the version of this feature without setting the upgrade type to either safe or unsafe downgrade."
	case level > current && kind != upgradeOnly:
		return "Can't downgrade to a newer version."
	}
	return ""
}

// unsupportedBy describes the first node that does not support a level, or returns "". It checks this controller, the registered brokers, and the
// other controllers. All controllers must have registered if the metadata.version supports controller registration (KIP-919).
func unsupportedBy(in Input, feature string, level int16) string {
	if reason := unsupportedReason(level, "Local controller "+strconv.Itoa(int(in.Settings.NodeID)), in.Settings.ControllerFeatures, feature); reason != "" {
		return reason
	}
	for b := range in.Image.Brokers() {
		if reason := unsupportedReason(level, "Broker "+strconv.Itoa(int(b.ID)), b.Features, feature); reason != "" {
			return reason
		}
	}
	if in.Image.MetadataVersion().Before(image.MV37IV0) {
		return ""
	}
	found := map[kafka.NodeID]bool{in.Settings.NodeID: true}
	for c := range in.Image.Controllers() {
		if c.ID == in.Settings.NodeID || removedController(in, c.ID) {
			continue
		}
		if reason := unsupportedReason(level, "Controller "+strconv.Itoa(int(c.ID)), c.Features, feature); reason != "" {
			return reason
		}
		found[c.ID] = true
	}
	for _, id := range in.Settings.VoterIDs {
		if !found[id] {
			return fmt.Sprintf("controller %d has not registered, and may not support this feature", id)
		}
	}
	return ""
}

// removedController reports whether a registration belongs to a controller that was removed from the quorum and that either has stopped or cannot be
// unregistered at this metadata.version. Such a registration is ignored, because it would block feature upgrades forever. Apache Kafka requires it to
// be unregistered first (KIP-1312).
func removedController(in Input, id kafka.NodeID) bool {
	return !slices.Contains(in.Settings.VoterIDs, id) &&
		(in.Image.MetadataVersion().Before(image.MV44IV2) || in.IsFetching != nil && !in.IsFetching(id))
}

// unsupportedReason returns the reason why a node does not support a level, or "" if it does. Level 0 means disabled, so it is supported even for a feature
// that the node does not know.
func unsupportedReason(level int16, node string, features []image.FeatureRange, name string) string {
	var r image.FeatureRange
	for _, f := range features {
		if f.Name == name {
			r = f
		}
	}
	switch {
	case r.MinSupportedVersion <= level && level <= r.MaxSupportedVersion:
		return ""
	case r.MaxSupportedVersion == 0:
		return node + " does not support this feature."
	}
	return node + " only supports versions " + rangeText(r)
}

func rangeText(r image.FeatureRange) string {
	switch {
	case r.MinSupportedVersion == r.MaxSupportedVersion:
		return strconv.Itoa(int(r.MinSupportedVersion))
	case r.MaxSupportedVersion == math.MaxInt16:
		return strconv.Itoa(int(r.MinSupportedVersion)) + "+"
	}
	return fmt.Sprintf("%d-%d", r.MinSupportedVersion, r.MaxSupportedVersion)
}

// checkMetadataVersion applies the rules that are specific to metadata.version. Unsafe downgrades are rejected, because Apache Kafka does not
// implement them either.
func checkMetadataVersion(im *image.Image, level image.MetadataVersion, kind upgradeType) *errcode.Error {
	current := im.MetadataVersion()
	if zk := im.ZkMigrationState(); zk == image.ZkMigration || zk == image.ZkPreMigration {
		return errcode.New(errcode.InvalidUpdateVersion,
			"Invalid metadata.version %d. Unable to modify metadata.version while a ZK migration is in progress.", level)
	}
	if level < image.MinMetadataVersion || level > image.MaxMetadataVersion {
		return errcode.New(errcode.InvalidUpdateVersion, "Invalid metadata.version %d. Valid versions are from %d to %d.",
			level, image.MinMetadataVersion, image.MaxMetadataVersion)
	}
	switch {
	case !current.Loses(level):
		return nil
	case kind == unsafeDowngrade:
		return errcode.New(errcode.InvalidUpdateVersion, "Unsupported metadata.version downgrade from %d to %d. "+
			"Unsafe metadata downgrade is not supported in this version.", current, level)
	}
	return errcode.New(errcode.InvalidUpdateVersion, "Unsupported metadata.version downgrade from %d to %d. "+
		"Refusing to perform the requested downgrade because it might delete metadata information.", current, level)
}

// kraftUpdate handles an update of kraft.version, which is fixed at the level that the quorum was formatted with. Requesting the current level is not
// an error; Apache Kafka writes a NoOpRecord in that case.
func kraftUpdate(level, current int16, kind upgradeType) (record.Record, *errcode.Error) {
	switch {
	case level < current:
		return nil, invalidFeatureUpdate(image.FeatureKRaftVersion, level, "Can't downgrade the version of this feature.")
	case level > current:
		return nil, invalidFeatureUpdate(image.FeatureKRaftVersion, level,
			"The quorum was formatted with version "+strconv.Itoa(int(current))+", which cannot be changed.")
	case kind == upgradeOnly:
		return &record.NoOpRecord{}, nil
	}
	return nil, nil
}

// unmetDependency describes an unmet dependency of a feature level, or returns "" (Feature.validateVersion).
func unmetDependency(feature string, level int16, proposed map[string]int16) string {
	steps, mv := image.FeatureSteps(), image.MetadataVersion(proposed[image.FeatureMetadataVersion])
	if !slices.ContainsFunc(steps, func(s image.FeatureStep) bool { return s.Name == feature }) {
		return "Feature " + feature + " not found."
	}
	if level >= 1 && mv.Before(image.MinMetadataVersion) {
		return fmt.Sprintf("%s could not be set to %d because it depends on metadata.version=%d (%s)",
			feature, level, image.MinMetadataVersion, image.MinMetadataVersion)
	}
	for _, s := range steps {
		if s.Name == feature && s.Level == level && mv.Before(s.Needs) {
			return fmt.Sprintf("%s could not be set to %d because it depends on %s level %d", feature, level, image.FeatureMetadataVersion, s.Needs)
		}
	}
	return ""
}

func enablesELR(req *kmsg.UpdateFeaturesRequest) bool {
	for _, u := range slices.Backward(req.FeatureUpdates) {
		if u.Feature == image.FeatureELRVersion {
			return u.MaxVersionLevel > 0
		}
	}
	return false
}

// NeedsStaticMinISRs reports whether the decision on req depends on Input.StaticMinISRs.
func NeedsStaticMinISRs(in Input, req *kmsg.UpdateFeaturesRequest) bool {
	_, set := in.Image.ConfigValue(image.Resource{Type: image.ResourceBroker}, minISRKey)
	return !set && enablesELR(req) && in.Caller.authorizeCluster(opAlter) == nil
}

// clusterMinISR returns the cluster-wide min.insync.replicas to store with ELR, or 0 to keep the existing value. Apache Kafka stores the controller's own
// value, which can lower the value that the brokers enforce.
func clusterMinISR(in Input) (int, error) {
	text, set := in.Image.ConfigValue(image.Resource{Type: image.ResourceBroker}, minISRKey)
	current, effective, overridden := minisr.Parse(text), map[kafka.BrokerID]minisr.Report{}, false
	for b := range in.Image.Brokers() {
		switch own, ok := in.Image.ConfigValue(image.Resource{Type: image.ResourceBroker, Name: strconv.Itoa(int(b.ID))}, minISRKey); {
		case ok && !set:
			effective[b.ID] = minisr.Overridden()
		case ok:
			effective[b.ID], overridden = minisr.Parse(own), true
		case set:
			effective[b.ID] = current
		default:
			effective[b.ID] = cmp.Or(in.StaticMinISRs[b.ID], minisr.Report{Problem: "the metadata changed during the request"})
		}
	}
	switch {
	case set && !overridden:
		return 0, nil
	case len(effective) == 0:
		return int(config.Layers{Static: in.Settings.Static}.Number(minISRKey)), nil
	}
	value, err := minisr.Choose(current.Value, effective)
	if value == current.Value {
		return 0, err
	}
	return value, err
}

// elrPrerequisites returns the config records that must precede enabling ELR (KIP-966). They ensure that the metadata log has a cluster-wide
// min.insync.replicas and no per-broker value.
func elrPrerequisites(in Input) ([]record.Message, error) {
	value, err := clusterMinISR(in)
	if err != nil {
		return nil, err
	}
	var records []record.Message
	if value > 0 {
		records = append(records, configRecord(image.Resource{Type: image.ResourceBroker}, minISRKey, new(strconv.Itoa(value))))
	} else if text, set := in.Image.ConfigValue(image.Resource{Type: image.ResourceBroker}, minISRKey); set && !replication.HasPlaceholder(in.Image) {
		records = replication.ClusterMinISRSet(in.Image, &text) // With ELR, the operator's value could pass for the placeholder.
	}
	for c := range in.Image.Configs() {
		if c.Resource.Type != image.ResourceBroker || c.Resource.Name == "" {
			continue
		}
		if _, ok := c.Get(minISRKey); ok {
			records = append(records, configRecord(c.Resource, minISRKey, nil))
		}
	}
	return records, nil
}
