// Package mirrored is the deterministic simulation of mirroring. Three replicas mirror one partition with the production logs, and act on the decisions of
// broker/mirroring/core and broker/replica/core. The source is a production log too. The controller and the operator are models.
//
// A seed determines everything that happens. No other package imports this one. See docs/internals/simulator.md.
package mirrored
