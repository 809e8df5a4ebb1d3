// Package dispensable names the controller's own state that no operator has chosen, and that a cluster can lose without harm.
//
//kvorum:pure
package dispensable

import (
	"kvorum/metadatalog/brokerdefaults"
	"kvorum/metadatalog/historyid"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/sessionepoch"
)

// Is reports whether a migration may drop a config resource, or find it in only one of two copies of the metadata.
func Is(r image.Resource) bool {
	return r == historyid.Resource() || r == brokerdefaults.Resource() || r == sessionepoch.Resource()
}
