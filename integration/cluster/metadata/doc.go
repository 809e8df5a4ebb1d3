// Package metadata tests how metadata reaches the nodes of a cluster. A change made through one broker must be immediately visible on every other
// broker. A broker of either implementation must catch up after it was offline while the metadata log grew or was truncated to a snapshot. Brokers
// and standby controllers must start from a snapshot, and brokers also without any local metadata.
package metadata
