// Package tieredstorage tests tiered storage in clusters of kvorum processes, with a directory as the remote store. The stories that leave a cluster intact
// share one. Each fault has its own cluster.
package tieredstorage
