package controller

import (
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// checkVoterSupport returns nil if every voter has registered with a feature. Otherwise it returns UNSUPPORTED_VERSION, naming the first voter that has
// not. Such a controller would ignore the feature's stored state if it became active. action completes the sentence "Cannot ...", as in "create a mirror".
//
// A stopped voter counts with the release that it last registered with. The calling controller need not have registered yet.
func checkVoterSupport(in Input, feature, action string) *errcode.Error {
	im := in.Image
	for _, id := range in.Settings.VoterIDs {
		switch registration := im.Controller(id); {
		case id == in.Settings.NodeID:
		case im.MetadataVersion().Before(image.MV37IV0):
			return errcode.New(errcode.UnsupportedVersion, "Cannot %s: controllers do not report their release at metadata.version %s. "+
				"Upgrade metadata.version to %s or later.", action, im.MetadataVersion(), image.MV37IV0)
		case registration == nil:
			return errcode.New(errcode.UnsupportedVersion, "Cannot %s: controller %d has not registered, so its release is unknown. "+
				"Start the controller, or remove it from the quorum.", action, id)
		case !image.HasFeature(registration.Features, feature):
			return errcode.New(errcode.UnsupportedVersion, "Cannot %s: controller %d runs an earlier release. Upgrade all controllers first.", action, id)
		}
	}
	return nil
}
