//go:build processes

package bench

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"kvorum/internal/testkit/testtier"
)

// procStat holds the fields of a /proc/PID/stat file that the benchmarks use.
type procStat struct {
	name, session string
	cpu, childCPU float64 // user and system time in seconds; childCPU covers the terminated children
}

// readStat reads the stat file of a process or thread. It returns the zero value if the process has exited or the system has no /proc.
func readStat(path string) procStat {
	content, _ := os.ReadFile(path)
	text := string(content)
	open, closed := strings.IndexByte(text, '('), strings.LastIndexByte(text, ')')
	fields := strings.Fields(text[closed+1:])
	if open < 0 || len(fields) < 15 {
		return procStat{}
	}
	seconds := func(field int) float64 {
		ticks, _ := strconv.ParseFloat(fields[field], 64)
		return ticks / 100 // USER_HZ
	}
	return procStat{name: text[open+1 : closed], session: fields[3], cpu: seconds(11) + seconds(12), childCPU: seconds(13) + seconds(14)}
}

// readAllStats reads the stat file of every process.
func readAllStats() (stats []procStat) {
	paths, _ := filepath.Glob("/proc/[0-9]*/stat")
	for _, path := range paths {
		stats = append(stats, readStat(path))
	}
	return stats
}

// cpuSeconds returns the total user and system CPU time that the nodes' processes have used.
func cpuSeconds(t *testing.T, nodes ...running) (sum float64) {
	t.Helper()
	_, err := os.Stat("/proc/self/stat")
	testtier.Needs(t, "/proc, for the CPU time of a process", err)
	for _, n := range nodes {
		stat := readStat(fmt.Sprintf("/proc/%d/stat", n.Process().PID()))
		if stat.name == "" {
			t.Fatalf("process %d has exited", n.Process().PID())
		}
		sum += stat.cpu
	}
	return sum
}
