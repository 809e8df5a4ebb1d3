// Package znode defines the data that Apache Kafka 3.9 stores in ZooKeeper. It has the znode paths, a decoder and an encoder for each kind of znode,
// and Decode, which decodes an entire tree.
//
// The package sits between migration/zk, which reads and writes bytes, and migration/convert, which turns the values into metadata records. Znodes
// may be written by other programs or by hand, so every decoder accepts arbitrary bytes and returns a value or an error, and Decode reports the path
// of each znode that it cannot parse. The package uses no clock, locks or I/O.
//
// The formats come from kafka.zk.ZkData, ZkAclStore and DelegationTokenManagerZk in Kafka 3.9.
//
//kvorum:pure
package znode
