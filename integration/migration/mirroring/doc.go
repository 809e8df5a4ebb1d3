// Package mirroring tests mirrors with real processes and the `kvorum mirror` commands. The sources are Apache Kafka and kvorum, and every destination
// runs with its default configs.
//
// The tests do not rely on `kvorum mirror verify`. They fetch the record batches from both clusters and compare their bytes.
package mirroring
