// Package release identifies the releases of kvorum that a cluster can be downgraded to.
//
//kvorum:pure
package release

import (
	"fmt"
	"strings"
)

// Release is a release of kvorum. Later releases are greater.
type Release int

// The releases. When a release is published, it gets a constant before Current, and the features that it added in package downgrade move to that constant.
const (
	// First is commit 9c5ee7c, and Second is commit 9e5e26f. They have no version numbers.
	First Release = iota
	Second
	V090
	V0100
	// Current is this release.
	Current
)

// names holds the name of each earlier release, followed by its other names.
var names = [Current][]string{
	First:  {"9c5ee7c"},
	Second: {"9e5e26f"},
	V090:   {"0.9.0", "v0.9.0", "741bd2d3"},
	V0100:  {"0.10.0", "v0.10.0", "3a8b9129"},
}

// String returns the version number or the commit of an earlier release.
func (r Release) String() string {
	if r >= Current {
		return "a release after " + (Current - 1).String()
	}
	return names[r][0]
}

// MarshalText implements encoding.TextMarshaler.
func (r Release) MarshalText() ([]byte, error) { return []byte(r.String()), nil }

// Earlier returns the names of the releases before this one, oldest first.
func Earlier() (all []string) {
	for r := range Current {
		all = append(all, r.String())
	}
	return all
}

// Parse returns the earlier release with a name.
func Parse(name string) (Release, error) {
	for r, known := range names {
		for _, k := range known {
			if k == name {
				return Release(r), nil
			}
		}
	}
	return 0, fmt.Errorf("%q is not an earlier release of kvorum: use one of %s", name, strings.Join(Earlier(), ", "))
}
