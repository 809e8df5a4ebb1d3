// Package upgrade rolls a quorum from the previous commit's binary to this
// tree's, one controller at a time, under load, and checks that everything that
// was acknowledged is there afterwards, the same on every controller. Brokers are
// rolled so while a producer uses transactions. Clusters of each release are upgraded too, by a
// rolling restart, after a clean shutdown and after a crash.
package upgrade
