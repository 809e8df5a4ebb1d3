// Package mirrored is the simulator's model of one mirrored partition. Three replicas mirror the partition with the production logs, and act on the
// decisions of broker/mirroring/core and broker/replica/core. The source is a production log too. The controller and the operator are models.
package mirrored
