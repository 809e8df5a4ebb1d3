// Package failover tests and measures how a cluster responds when one machine fails: its process dies or hangs, its network fails completely or
// partially, or its disk stalls or fills up. Each node runs in its own network namespace, with its data on a loop-mounted image. The tests need Linux
// and root, and are skipped otherwise. docs/internals/testing.md lists the environment variables.
package failover
