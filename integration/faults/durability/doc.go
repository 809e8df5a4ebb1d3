// Package durability tests, on clusters with default configs, that a record acknowledged with acks=all stays readable at its offset as long as a
// replica that held the record comes back with it.
//
// TestCorrelatedFaults stops all nodes under load, damages one disk, and compares what clients can read afterwards with what the surviving disks
// held. TestRepairProcedures runs each procedure in docs/operate/repair.md. Both act on the cluster only through the commands that the page and
// `kvorum cluster health` print.
package durability
