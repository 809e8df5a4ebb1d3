// Package tiered is the deterministic simulation of tiered storage. Three brokers replicate one partition with the production logs, and act on the
// decisions of broker/remote/core and broker/replica/core in the same order of steps as packages broker/remote and broker/replica. The controller,
// __remote_log_metadata and the bucket are models, which makes a seed much cheaper than a seed of package sim.
//
// A seed determines everything that happens. No other package imports this one. See docs/internals/simulator.md.
package tiered
