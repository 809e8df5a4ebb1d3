package controller

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/minisr"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
)

// withFeature adds a supported feature to a broker registration.
func withFeature(name string, low, high int16) func(*record.RegisterBrokerRecord) {
	return func(r *record.RegisterBrokerRecord) {
		if name == image.FeatureMetadataVersion {
			r.Features = nil
		}
		r.Features = append(r.Features, record.FeatureRange{Name: name, MinSupportedVersion: low, MaxSupportedVersion: high})
	}
}

func controllerRecord(id kafka.NodeID, features ...record.FeatureRange) record.Message {
	return message(&record.RegisterControllerRecord{ControllerID: id, IncarnationID: kafka.UUID{1: byte(id)}, Features: features})
}

// allFeatures makes a broker support every feature at every level.
func allFeatures(r *record.RegisterBrokerRecord) { r.Features = image.SupportedFeatures() }

func TestUpdateFeatures(t *testing.T) {
	const mv, kraft, elr, group = image.FeatureMetadataVersion, image.FeatureKRaftVersion, image.FeatureELRVersion, image.FeatureGroupVersion
	broker39 := aBroker(7, withFeature(mv, 1, 21))
	for _, tc := range []struct {
		name    string
		level   image.MetadataVersion
		broker  *record.RegisterBrokerRecord
		feature string
		to      int16
		kind    upgradeType
		text    string // the message after the prefix common to all rejections
	}{
		{"up", 21, aBroker(1, allFeatures), mv, 30, upgradeOnly, ""},
		{"upgrade to 4.4", 30, aBroker(1, allFeatures), mv, 33, upgradeOnly, ""},
		{"downgrade from 4.4", 33, aBroker(1, allFeatures), mv, 32, safeDowngrade, "Unsupported metadata.version downgrade from 33 to 32. " +
			"Refusing to perform the requested downgrade because it might delete metadata information."},
		{"dead letter queues with a broker that does not support them", 33, aBroker(1, withFeature(image.FeatureShareVersion, 0, 1)), image.FeatureShareVersion, 2,
			upgradeOnly,
			"Invalid update version 2 for feature share.version. Broker 1 only supports versions 0-1"},
		{"dead letter queues", 33, aBroker(1, allFeatures), image.FeatureShareVersion, 2, upgradeOnly, ""},
		{"same", 21, aBroker(1, allFeatures), mv, 21, upgradeOnly, ""},
		{"lossless downgrade", 29, aBroker(1, allFeatures), mv, 24, safeDowngrade, ""},
		{"upgrade above the supported range", 21, aBroker(1, allFeatures), mv, 34,
			upgradeOnly, "Invalid update version 34 for feature metadata.version. Local controller 1 only supports versions 7-33"},
		{"downgrade below the supported range", 8, aBroker(1, allFeatures), mv, 6, safeDowngrade,
			"Invalid update version 6 for feature metadata.version. Local controller 1 only supports versions 7-33"},
		{"an old broker", 21, broker39, mv, 22, upgradeOnly, "Invalid update version 22 for feature metadata.version. Broker 7 only supports versions 1-21"},
		{"a broker without the feature", 25, aBroker(2), group, 1, upgradeOnly,
			"Invalid update version 1 for feature group.version. Broker 2 does not support this feature."},
		{"lower level with type upgrade", 25, aBroker(1, allFeatures), mv, 24, upgradeOnly, "Invalid update version 24 for feature metadata.version. " +
			"Can't downgrade the version of this feature without setting the upgrade type to either safe or unsafe downgrade."},
		{"higher level with type downgrade", 25, aBroker(1, allFeatures), mv, 26, safeDowngrade,
			"Invalid update version 26 for feature metadata.version. Can't downgrade to a newer version."},
		{"lossy downgrade", 25, aBroker(1, allFeatures), mv, 22, safeDowngrade, "Unsupported metadata.version downgrade from 25 to 22. " +
			"Refusing to perform the requested downgrade because it might delete metadata information."},
		{"lossy unsafe downgrade", 25, aBroker(1, allFeatures), mv, 22, unsafeDowngrade,
			"Unsupported metadata.version downgrade from 25 to 22. Unsafe metadata downgrade is not supported in this version."},
		{"invalid upgrade type 0", 25, aBroker(1, allFeatures), mv, 25,
			0, "Invalid update version 25 for feature metadata.version. The controller does not support the given upgrade type."},
		{"invalid upgrade type 4", 25, aBroker(1, allFeatures),
			mv, 25, 4, "Invalid update version 25 for feature metadata.version. The controller does not support the given upgrade type."},
		{"negative", 25, aBroker(1, allFeatures), group, -1, safeDowngrade,
			"Invalid update version -1 for feature group.version. A feature version cannot be less than 0."},
		{"unknown", 25, aBroker(1, allFeatures), "x", 1, upgradeOnly, "Invalid update version 1 for feature x. Local controller 1 does not support this feature."},
		{"unknown feature at level 0", 25, aBroker(1, allFeatures), "x", 0, upgradeOnly, "Invalid update version 0 for feature x. Feature x not found."},
		{"group", 25, aBroker(1, allFeatures), group, 1, upgradeOnly, ""},
		{"elr with an old metadata.version", 22, aBroker(1, allFeatures), elr, 1, upgradeOnly,
			"Invalid update version 1 for feature eligible.leader.replicas.version. " +
				"eligible.leader.replicas.version could not be set to 1 because it depends on metadata.version level 23"},
		{"elr", 23, aBroker(1, allFeatures), elr, 1, upgradeOnly, ""},
		{"kraft.version unchanged", 25, aBroker(1, allFeatures), kraft, 1, upgradeOnly, ""},
		{"kraft.version unchanged with type downgrade", 25, aBroker(1, allFeatures), kraft, 1, safeDowngrade, ""},
		{"kraft.version downgrade", 25, aBroker(1, allFeatures), kraft, 0, safeDowngrade,
			"Invalid update version 0 for feature kraft.version. Can't downgrade the version of this feature."},
		{"lower kraft.version with type upgrade", 25, aBroker(1, allFeatures), kraft, 0, upgradeOnly, "Invalid update version 0 for feature kraft.version. " +
			"Can't downgrade the version of this feature without setting the upgrade type to either safe or unsafe downgrade."},
		{"kraft.version 2", 25, aBroker(1, allFeatures), kraft, 2, upgradeOnly,
			"Invalid update version 2 for feature kraft.version. Local controller 1 only supports versions 0-1"},
	} {
		c := newCluster(t, tc.level, tc.broker)
		c.in.StaticMinISRs = map[kafka.BrokerID]minisr.Report{1: {Value: 1}}
		d, res := UpdateFeatures(c.in, featureRequest(tc.feature, tc.to, tc.kind))
		if tc.text == "" {
			wantError(t, tc.name, res.ErrorCode, res.ErrorMessage, errcode.None, "")
			c.fold(d.Records...)
			if tc.feature != kraft && c.im.FeatureLevel(tc.feature) != tc.to {
				t.Errorf("%s: unexpected level %d", tc.name, c.im.FeatureLevel(tc.feature))
			}
			continue
		}
		wantError(t, tc.name, res.ErrorCode, res.ErrorMessage, errcode.InvalidUpdateVersion,
			"The update failed for all features since the following feature had an error: "+tc.text)
		if len(d.Records) > 0 {
			t.Errorf("%s: got %d records, want none", tc.name, len(d.Records))
		}
	}
}

// From 3.7-IV0, controllers register, and a feature update requires all voters to be registered.
func TestUpdateFeaturesChecksControllerRegistrations(t *testing.T) {
	supported := image.SupportedFeatures()
	old := []record.FeatureRange{{Name: image.FeatureMetadataVersion, MinSupportedVersion: 1, MaxSupportedVersion: 21}}
	const rejection = "The update failed for all features since the following feature had an error: Invalid update version 24 for feature metadata.version. "
	for _, tc := range []struct {
		name     string
		level    image.MetadataVersion
		register []record.Message
		text     string
	}{
		{"metadata.version without controller registration", 14, nil, ""},
		{"no controller registered", 21, nil, rejection + "controller 2 has not registered, and may not support this feature"},
		{"an old controller", 21, []record.Message{controllerRecord(1, supported...), controllerRecord(2, old...)},
			rejection + "Controller 2 only supports versions 1-21"},
		{"all", 21, []record.Message{controllerRecord(2, supported...), controllerRecord(1, old...)}, ""}, // the active controller's own registration may be stale
		{"an old controller that left the quorum", 21, []record.Message{controllerRecord(2, supported...), controllerRecord(3, old...)}, ""},
	} {
		c := newCluster(t, tc.level)
		c.in.Settings.VoterIDs = []kafka.NodeID{1, 2}
		c.fold(tc.register...)
		_, res := UpdateFeatures(c.in, featureRequest(image.FeatureMetadataVersion, 24, upgradeOnly))
		code := errcode.None
		if tc.text != "" {
			code = errcode.InvalidUpdateVersion
		}
		wantError(t, tc.name, res.ErrorCode, res.ErrorMessage, code, tc.text)
	}
}

// A controller that was removed from the quorum does not block a feature update once it has stopped. If it is still fetching the log, it blocks the
// update, because it would not understand the new records.
func TestUpdateFeaturesIgnoresRemovedController(t *testing.T) {
	for follows, want := range map[bool]errcode.Code{true: errcode.InvalidUpdateVersion, false: errcode.None} {
		c := newCluster(t, image.MV44IV2)
		c.in.Settings.VoterIDs, c.in.IsFetching = []kafka.NodeID{1}, func(kafka.NodeID) bool { return follows }
		c.fold(controllerRecord(3, record.FeatureRange{Name: image.FeatureMetadataVersion, MinSupportedVersion: 1, MaxSupportedVersion: 33}))
		_, res := UpdateFeatures(c.in, featureRequest(image.FeatureGroupVersion, 1, upgradeOnly))
		if errcode.Code(res.ErrorCode) != want {
			t.Errorf("controller 3 fetching=%t: unexpected result %s %v", follows, errcode.Code(res.ErrorCode), *res.ErrorMessage)
		}
	}
}

// The updates in one request are validated against each other, and succeed or fail together.
func TestUpdateFeaturesIsAtomic(t *testing.T) {
	c := newCluster(t, 21)
	req := featureRequest(image.FeatureELRVersion, 1, upgradeOnly)
	req.FeatureUpdates = append(req.FeatureUpdates, featureRequest(image.FeatureMetadataVersion, 24, upgradeOnly).FeatureUpdates...)
	c.in.Settings.Static = map[string]string{"min.insync.replicas": "2"}
	c.fold(configRecord(image.Resource{Type: 4, Name: "3"}, "min.insync.replicas", ptr("1")))
	c.in.Settings.VoterIDs = []kafka.NodeID{1}
	d, res := UpdateFeatures(c.in, req)
	wantError(t, "together", res.ErrorCode, res.ErrorMessage, errcode.None, "")
	if got := configRecords(d.Records); got != "4/:min.insync.replicas=2 4/3:min.insync.replicas=null FeatureLevelRecord FeatureLevelRecord" {
		t.Errorf("unexpected records %s", got)
	}
	req.ValidateOnly = true
	if d, res := UpdateFeatures(c.in, req); len(d.Records) != 0 || res.ErrorCode != 0 {
		t.Errorf("validate-only request wrote records or failed: %+v", res)
	}
	req.ValidateOnly = false
	twice := featureRequest(image.FeatureMetadataVersion, 25, upgradeOnly)
	twice.FeatureUpdates = append(twice.FeatureUpdates, featureRequest(image.FeatureMetadataVersion, 24, upgradeOnly).FeatureUpdates...)
	if d, res := UpdateFeatures(c.in, twice); len(d.Records) != 1 || d.Records[0].Record.(*record.FeatureLevelRecord).FeatureLevel != 24 {
		t.Errorf("repeated feature: got %+v, %+v, want only the last update", d.Records, res)
	}
	req.FeatureUpdates[1].MaxVersionLevel = 99
	if d, res := UpdateFeatures(c.in, req); len(d.Records) != 0 || res.ErrorCode == 0 {
		t.Errorf("a request with one invalid update was not rejected completely: %+v", res)
	}
}

func TestUpdateFeaturesVersions(t *testing.T) {
	c := newCluster(t, 24)
	req := kmsg.NewPtrUpdateFeaturesRequest() // version 0
	req.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: image.FeatureMetadataVersion, MaxVersionLevel: 23}}
	if _, res := UpdateFeatures(c.in, req); errcode.Code(res.ErrorCode) != errcode.InvalidUpdateVersion {
		t.Errorf("downgrade without AllowDowngrade: unexpected response %+v", res)
	}
	req.FeatureUpdates[0].AllowDowngrade = true
	_, res := UpdateFeatures(c.in, req)
	if res.ErrorCode != 0 || len(res.Results) != 1 || res.Results[0].Feature != image.FeatureMetadataVersion {
		t.Errorf("downgrade with AllowDowngrade: unexpected response %+v", res)
	}
	if _, res := UpdateFeatures(c.in, featureRequest(image.FeatureMetadataVersion, 24, upgradeOnly)); len(res.Results) != 0 {
		t.Errorf("version 2 response has per-feature results: %+v", res)
	}
	c.in.Caller.Allowed = onlyAllow()
	_, res = UpdateFeatures(c.in, req)
	wantError(t, "denied", res.ErrorCode, res.ErrorMessage, errcode.ClusterAuthorizationFailed, "")
}

func TestNoFeatureChangesDuringAMigration(t *testing.T) {
	c := newCluster(t, 20)
	c.fold(message(&record.ZkMigrationStateRecord{ZkMigrationState: 1}))
	_, res := UpdateFeatures(c.in, featureRequest(image.FeatureMetadataVersion, 21, upgradeOnly))
	wantError(t, "migration", res.ErrorCode, res.ErrorMessage, errcode.InvalidUpdateVersion,
		"The update failed for all features since the following feature had an error: "+
			"Invalid metadata.version 21. Unable to modify metadata.version while a ZK migration is in progress.")
}
