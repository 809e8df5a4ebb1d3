// Package release identifies the releases of kvorum that a cluster can be downgraded to.
//
//kvorum:pure
package release

import (
	"fmt"
	"slices"
	"strings"
)

// Release is a release of kvorum. Later releases are greater.
type Release int

// The releases. When a release is published, it gets a constant before Current, and the features that it added in package downgrade move to that constant.
const (
	// Unsupported stands for 0.9.0 and earlier. Their data opens, but their nodes cannot run in a cluster with this release.
	Unsupported Release = iota
	V0100
	// Current is this release.
	Current
)

// Oldest is the oldest release that can run in a cluster with this one.
const Oldest = Unsupported + 1

// UpgradeAdvice tells the operator of an Unsupported node what to do.
const UpgradeAdvice = "upgrade every node to 0.10.0 first, or stop all nodes and start them with this release"

// names holds the name of each earlier release, followed by its other names.
var names = [Current][]string{
	Unsupported: {"0.9.0"},
	V0100:       {"0.10.0", "v0.10.0", "3a8b9129"},
}

// String returns the version number of an earlier release.
func (r Release) String() string {
	if r >= Current {
		return "a release after " + (Current - 1).String()
	}
	return names[r][0]
}

// MarshalText implements encoding.TextMarshaler.
func (r Release) MarshalText() ([]byte, error) { return []byte(r.String()), nil }

// Earlier returns the names of the supported releases before this one, oldest first.
func Earlier() (all []string) {
	for r := Oldest; r < Current; r++ {
		all = append(all, r.String())
	}
	return all
}

// Parse returns the supported earlier release with a name.
func Parse(name string) (Release, error) {
	for r := Oldest; r < Current; r++ {
		if slices.Contains(names[r], name) {
			return r, nil
		}
	}
	return 0, fmt.Errorf("%q is not a release of kvorum that a cluster can be downgraded to: use %s", name, strings.Join(Earlier(), " or "))
}
