package config

import (
	"slices"
	"strings"
)

const (
	cordonedKey = "cordoned.log.dirs"
	allLogDirs  = "*"
)

// logDirs returns log.dirs, or log.dir if log.dirs is not set.
func (l Layers) logDirs() []string {
	if dirs := l.value(nodeIndex["log.dirs"]).List; len(dirs) > 0 {
		return dirs
	}
	return l.value(nodeIndex["log.dir"]).List
}

// cordonedDirs returns the cordoned log directories (KIP-1066), spelled as in log.dirs.
func (l Layers) cordonedDirs() (dirs []string) {
	cordoned := l.value(nodeIndex[cordonedKey]).List
	for _, dir := range l.logDirs() {
		if slices.Contains(cordoned, allLogDirs) || indexOfDir(cordoned, dir) >= 0 {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// checkCordoned validates cordoned.log.dirs against the broker's log directories. The messages match Apache Kafka's.
func checkCordoned(cordoned, logDirs []string) error {
	if slices.Contains(cordoned, allLogDirs) {
		if len(cordoned) > 1 {
			return invalid("requirement failed: When %s is set to *, it must not contain other values", cordonedKey)
		}
		return nil
	}
	missing := slices.DeleteFunc(slices.Clone(cordoned), func(dir string) bool { return indexOfDir(logDirs, dir) >= 0 })
	if len(missing) > 0 {
		return invalid("requirement failed: All entries in %s must be present in log.dirs or log.dir. Missing entries : %s", cordonedKey,
			strings.Join(missing, ", "))
	}
	return nil
}
