//go:build processes

package randomized

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/vfs/powerloss"
)

// TestPowerLossOfTheOnlyNode repeatedly cuts the power of a single-node cluster right after it has acknowledged a topic creation. Its broker has
// acted on metadata records that were durable only in the Raft log, and none of them may be lost. It takes 5 s.
func TestPowerLossOfTheOnlyNode(t *testing.T) {
	t.Parallel()
	journal := filepath.Join(t.TempDir(), "journal")
	node := cluster.FormatSingleOf(t.Context(), t, cluster.PlantedBinary(t), nil)
	node.Server.(*cluster.Node).Wrap = []string{"env", "KVORUM_POWERLOSS=" + journal}
	node.StartReady(t.Context(), t)
	client := cluster.NewClient(t, kgo.SeedBrokers(node.Bootstrap))
	defer client.Close()
	admin := kadm.NewClient(client)
	random := rand.New(rand.NewPCG(uint64(number(t, "KVORUM_SEED", 1)), 7))
	created, changed := 0, 0
	for range max(3, number(t, "KVORUM_ROUNDS", 3)/10) {
		for range 1 + random.IntN(30) {
			if _, err := admin.CreateTopic(t.Context(), 1, 1, nil, fmt.Sprintf("topic-%d", created)); err != nil {
				t.Fatal(err)
			}
			created++
		}
		node.Kill()
		lost, err := powerloss.Lose(journal, random)
		if err != nil {
			t.Fatal(err)
		}
		changed += lost.Files
		node.StartReady(t.Context(), t)
		exists := topicsAt(t.Context(), t, node.Bootstrap)
		for i := range created {
			if name := fmt.Sprintf("topic-%d", i); !exists[name] {
				t.Errorf("%s was acknowledged but is missing after a power loss", name)
			}
		}
	}
	if changed == 0 {
		t.Error("no file lost any data: the node is not using the power loss file system")
	}
}
