package checkpoint

import (
	"runtime"
	"strings"
	"testing"
)

func TestCorruptEpochsTakeMemoryInProportion(t *testing.T) {
	for _, unit := range []string{"\n", "1 "} {
		data := []byte("0\n1\n" + strings.Repeat(unit, 1<<20))
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := ParseEpochs(EpochsFile, data)
		runtime.ReadMemStats(&after)
		if used := after.TotalAlloc - before.TotalAlloc; err == nil || used > 3*uint64(len(data)) {
			t.Errorf("%q: got error %v, and allocated %d bytes for %d", unit, err, used, len(data))
		}
	}
}
