// Package upgrade tests upgrades. It upgrades a quorum from the last release's binary to this tree's, one controller at a time under load, and
// checks that every controller then has all acknowledged changes and the same state. It upgrades brokers in the same way while a producer uses
// transactions. It upgrades whole clusters of the last release with a rolling restart, after a clean shutdown and after a crash. The last release
// must not start on the log directories of an upgraded broker.
//
// No earlier release is built. Instead, testdata has the directories and the bucket of a small cluster of each release, which this tree's binary must open
// intact. The table in storedstates_test.go lists their contents, and TestRecordDirectories records them.
package upgrade
