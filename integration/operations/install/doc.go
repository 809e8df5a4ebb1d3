// Package install tests the artifacts of `make package` by following the installation page. The commands run unchanged on Debian machines with systemd and
// Docker. Each machine is a systemd-nspawn container in a network namespace that has no route beyond the test's own hosts.
package install
