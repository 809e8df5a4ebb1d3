// Package unstable contains everything in kvorum that depends on dragonboat's implementation instead of its public API. Only package raft uses it.
// Importing it changes nothing in the process.
//
// Each dependency has a guard test and a fallback. docs/internals/design/0018-upgrading-dragonboat.md lists them.
package unstable

import (
	"cmp"
	"fmt"
	"reflect"
	"runtime/debug"

	"github.com/lni/dragonboat/v4"
)

const (
	module = "github.com/lni/dragonboat/v4"
	// verifiedVersion is the version of dragonboat against which this package was reviewed.
	verifiedVersion = "v4.0.0-20250723143628-076c7f6497dc"
)

// Check returns an error if NewInjector and LogDB must not be used with the dragonboat in this program. That can happen despite go.mod,
// because a module that imports kvorum can select a different version.
func Check() error {
	// Test binaries do not list their dependencies, so only the counters can be checked there.
	if info, ok := debug.ReadBuildInfo(); ok {
		if err := checkVersion(info.Deps); err != nil {
			return err
		}
	}
	return checkCounters(reflect.TypeFor[dragonboat.RequestState]())
}

func checkVersion(dependencies []*debug.Module) error {
	for _, m := range dependencies {
		if used := cmp.Or(m.Replace, m); m.Path == module && used.Version != verifiedVersion {
			return fmt.Errorf("this program was built with %s %s; build it with %s %s", used.Path, used.Version, module, verifiedVersion)
		}
	}
	return nil
}
