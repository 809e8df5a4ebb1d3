// Package zkbroker sends metadata to brokers in ZooKeeper mode while a KRaft controller acts as their controller (KIP-866, hybrid mode). The
// migration driver publishes each image. The sender keeps one connection to every unfenced broker that is registered in ZooKeeper mode, and sends the
// changes since the last image that the broker acknowledged. Package control builds the requests.
package zkbroker
