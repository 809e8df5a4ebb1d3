package bench

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// TestNodeRequests measures what small requests cost one node: a few clients with many, and
// many clients with a few. A node of each make runs and they take turns; the short form is for
// kvorum alone, as in benchNode.
func TestNodeRequests(t *testing.T) {
	sides := []side{kvorum}
	if full {
		sides = append(sides, apache)
	}
	both := startSides(t, nil, sides...)
	for _, load := range sizes.requests {
		turns := map[side][]cost{}
		for turn := range sizes.turns {
			for _, c := range both {
				l := load
				l.topic = fmt.Sprintf("small-%d-%d", load.pairs, turn)
				turns[c.side] = append(turns[c.side], l.run(t, c.loaded(), sizes.requestTurn))
			}
			slices.Reverse(both)
		}
		for _, c := range both {
			load.note(t, c.side, turns[c.side])
		}
	}
}

func (s small) note(t *testing.T, of side, turns []cost) {
	t.Helper()
	var per, cores, rate []float64
	var took []time.Duration
	for _, c := range turns {
		per, cores, rate = append(per, c.perRequest*1e6), append(cores, c.cores), append(rate, c.rate)
		took = append(took, c.took...)
	}
	name := fmt.Sprintf("%d connections, %d requests a second", 2*s.pairs, 2*s.pairs*s.rate)
	least, median, most := spread(per)
	note(t, of, name+": processor time of a request", map[int]string{16: "50 µs"}[s.pairs], median,
		fmt.Sprintf("%.0f µs (%.0f-%.0f)", median, least, most))
	least, median, most = spread(cores)
	note(t, of, name+": processor time of the node", map[int]string{500: "a third of Apache's"}[s.pairs], median,
		fmt.Sprintf("%.2f cores (%.2f-%.2f)", median, least, most))
	_, median, _ = spread(rate)
	note(t, of, name+": answered", "", 0, fmt.Sprintf("%.0f/s", median))
	p50, p99 := quantile(took, 0.5), quantile(took, 0.99)
	note(t, of, name+": acknowledged, p50 / p99", "", p50.Seconds(), short(p50)+" / "+short(p99))
}
