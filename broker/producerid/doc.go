// Package producerid hands out the ids of idempotent producers, none of them twice in
// the life of the cluster (RPCProducerIdManager). broker/handler takes one for each
// InitProducerId; the controllers give them to a broker in blocks.
//
// Every client is an idempotent producer by default, and without an id it cannot write
// its first record. So a broker has blocks before anybody asks, and a reserve on its
// disk: with every controller gone new producers begin all the same, also at a broker
// that was restarted meanwhile (docs/internals/design/0008-serving-without-quorum.md).
package producerid
