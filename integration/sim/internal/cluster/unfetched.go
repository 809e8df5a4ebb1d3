package cluster

import (
	"path"
	"strings"

	"kvorum/broker/storage"
	"kvorum/broker/storage/producer"
	"kvorum/integration/sim/internal/powerloss"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// Records that a leader has appended and no follower has fetched are replaced by the next leader's records. The scenario in this file targets an index
// that may still refer to the old records.

// loseUnfetched powers off the broker right after an acks=1 producer has written a segment's worth of records to every partition that the broker
// leads. The kernel has written back the indexes but not the records.
func (b *Broker) loseUnfetched() {
	for _, p := range b.Replicas {
		if p.Leader != nil && p.Leader.Writable() && p.Name != OffsetsPartition && p.Name != TransactionsPartition && p.Name != SharesPartition {
			p.burst()
		}
	}
	b.losePower()
}

// burst fills the active segment and rolls to the next one.
func (p *Replica) burst() {
	w := p.w
	records := batch.NewBuilder(batch.None.Default())
	for size := 0; size < segmentBytes; size += records.Size() {
		records.Reset()
		records.Add(w.Now, nil, make([]byte, 100+w.Rand.IntN(300)))
		o := storage.AppendOptions{Origin: producer.Client, NowMs: p.Broker.WallClock()}
		if _, err := p.Log.AppendLeader(records.AppendTo(nil, 0, kafka.NoEpoch), p.Leader.Epoch(), o); err != nil {
			panic(err)
		}
	}
	dir := "/" + p.Name.String()
	files, err := p.Broker.fs.List(dir)
	if err != nil {
		panic(err)
	}
	for _, name := range files {
		if strings.HasSuffix(name, ".index") {
			powerloss.Sync(p.Broker.fs, path.Join(dir, name))
		}
	}
	w.Event("index written back before its log")
}
