// Package mirroring tests mirrors with real processes and the `kvorum mirror` commands. The sources are Apache Kafka and kvorum, and every destination
// runs with its default configs.
//
// The tests do not rely on `kvorum mirror verify`. They fetch the record batches from both clusters and compare their bytes.
//
// Only the leader epoch may differ. A promoted partition must have no additional batch, and a failover may add one abort marker per open transaction. New
// producers then write with the IDs of mirrored producers, and a read_committed consumer must receive each of their records once.
//
// TestMirrorFaults has fixed cases for what the torture test does not inject or observe. The mirror must continue by itself if the source hangs or throttles
// it. It must keep its records and wait for the operator after an unclean election, a recreated topic, a retention gap or a changed password. Each case ends
// with a promotion or a failover, during which the test kills the command, one destination node, all of them, or nothing.
package mirroring
