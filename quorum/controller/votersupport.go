package controller

import (
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// CheckVoterSupport returns nil if every voter runs a release with the balancer and guardrails. Otherwise it returns UNSUPPORTED_VERSION, naming the
// first voter that does not. An older controller that became active would ignore their stored state, so a change that depends on that state must be
// rejected until the rolling upgrade is complete. action completes the sentence "Cannot ...", as in "set a guardrail".
//
// A stopped voter counts with the release that it last registered with. self is the calling controller, which need not have registered yet.
func CheckVoterSupport(im *image.Image, self kafka.NodeID, voters []kafka.NodeID, action string) *errcode.Error {
	return checkVoterFeature(im, self, voters, action, image.FeatureControllerState, "the balancer and guardrails")
}

// checkVoterFeature is CheckVoterSupport for any feature. description names the feature in the error.
func checkVoterFeature(im *image.Image, self kafka.NodeID, voters []kafka.NodeID, action, feature, description string) *errcode.Error {
	for _, id := range voters {
		switch registration := im.Controller(id); {
		case id == self:
		case im.MetadataVersion().Before(image.MV37IV0):
			return errcode.New(errcode.UnsupportedVersion, "Cannot %s: controllers do not report their release at metadata.version %s. "+
				"Upgrade metadata.version to %s or later.", action, im.MetadataVersion(), image.MV37IV0)
		case registration == nil:
			return errcode.New(errcode.UnsupportedVersion, "Cannot %s: controller %d has not registered, so its release is unknown. "+
				"Start the controller, or remove it from the quorum.", action, id)
		case !image.HasFeature(registration.Features, feature):
			return errcode.New(errcode.UnsupportedVersion, "Cannot %s: controller %d runs a release without %s. Upgrade all controllers first.",
				action, id, description)
		}
	}
	return nil
}
