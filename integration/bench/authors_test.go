package bench

import (
	"testing"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testtier"
)

// TestAuthors measures the cost of recording the author of each change in the metadata log. It creates topics on one node with the feature and on one
// without, in alternating pairs. The first pair is a warm-up.
func TestAuthors(t *testing.T) {
	testtier.Soak(t, "KVORUM_BENCH")
	const inFlight = 32
	nodes := map[string]*cluster.Single{}
	for _, authors := range []string{"true", "false"} {
		properties := propertiesOf(t, cluster.Binary(t))
		properties["kvorum.metadata.authors.enable"] = authors
		nodes[authors] = cluster.FormatSingleKvorum(t.Context(), t, properties)
		nodes[authors].StartReady(t.Context(), t)
	}
	rates := map[string][]float64{}
	alternate(sizes.pairs+1, "true", "false", func(pair int, authors string) {
		r := createTopics(t, []string{nodes[authors].Bootstrap}, 1, inFlight, sizes.pairRound, 1<<30)
		if pair > 0 {
			rates[authors] = append(rates[authors], r.rate())
		}
	})
	low, middle, high := interval(rates["true"], rates["false"])
	_, with, _ := spread(rates["true"])
	_, without, _ := spread(rates["false"])
	t.Logf("topic creation, %d in flight: %.0f/s with authors, %.0f/s without; ratio %.3f (95%% CI %.3f to %.3f, %d pairs)",
		inFlight, with, without, middle, low, high, sizes.pairs)
	if full && high < minRatio {
		t.Errorf("recording authors slows down topic creation: the ratio is below %.2f", minRatio)
	}
}
