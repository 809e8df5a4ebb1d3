package remote

import (
	"fmt"
	"time"

	"kvorum/internal/diskspace"
)

// describeFilling returns a clause for the impact of a health problem. It names the log directory that fills up first.
func describeFilling(disks []diskspace.Status) string {
	var directory string
	var first time.Duration
	for _, s := range disks {
		if in, filling := s.Growth.TimeFor(s.Free - s.MinFree); filling && (directory == "" || in < first) {
			directory, first = s.Directory, in
		}
	}
	if directory == "" {
		return "no log directory is filling up at the moment"
	}
	return fmt.Sprintf("at the current rate, log directory %s is full %s", directory, diskspace.Within(first))
}
