// Package run executes a migration from ZooKeeper (KIP-866). It is the shell of migration/driver on each controller. The quorum reports leadership
// changes and commits to it, and commits the records that it appends. Packages migration/zk, convert, mirror and zkbroker perform the driver's
// actions.
//
// There are two goroutines. The loop owns the driver. It receives events through an inbox that holds only the latest leadership change and the latest
// image, so senders never block. Each leader epoch has its own goroutine (term), which owns the ZooKeeper session and the broker connections and
// executes actions one at a time. A term starts only after the previous one has ended. When leadership is lost, the action in progress is canceled
// and its result is never reported.
//
// The package has no state that must survive a crash. The next leader's driver starts from the metadata log and ZooKeeper.
package run
