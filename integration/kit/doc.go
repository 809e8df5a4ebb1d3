// Package kit holds the tests of the packages below it, so that they link one binary. Those packages are the parts from which the suites build their
// clusters, faults and oracles. A package has tests of its own only if they need its unexported names.
package kit
