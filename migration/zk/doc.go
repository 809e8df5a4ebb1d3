// Package zk is the ZooKeeper client for a migration. It reads all of Kafka's znodes into a znode.Tree. Its writes are fenced: each transaction also
// checks the znodes that identify the controller.
//
// The package is built on github.com/go-zookeeper/zk, which supports only plain TCP and digest authentication. TLS and SASL are implemented below the
// library, in connections that complete both before the library sees the server's first response.
package zk
