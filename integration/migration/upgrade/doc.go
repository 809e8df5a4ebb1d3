// Package upgrade tests upgrades. It upgrades a quorum from the last release's binary to this tree's, one controller at a time under load, and
// checks that every controller then has all acknowledged changes and the same state. It upgrades brokers in the same way while a producer uses
// transactions. It also upgrades clusters of each release: with a rolling restart, after a clean shutdown, and after a crash.
package upgrade
