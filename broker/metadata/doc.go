// Package metadata replicates the metadata log to a broker that has no controller in its process. It fetches the log from the controllers, or from
// other brokers if no controller is reachable, stores the committed batches on disk, and folds them into images for the broker's publishers. The core
// subpackage makes the decisions. This package owns the connections, the disk I/O and the goroutines.
package metadata
