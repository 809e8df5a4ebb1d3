package quorumrecovery

import "kvorum/metadatalog/image"

// Recovered reports whether a quorum recovery precedes the image. The image may then lack topics that were never deleted and can still be adopted. A
// recovery raises the epoch of the metadata log by Jump, which elections alone do not reach.
func Recovered(im *image.Image) bool { return im.At().Epoch >= Jump }
