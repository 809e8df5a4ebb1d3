package format

import (
	"slices"

	"kvorum/internal/kafka"
)

const (
	// ChunkBytes is the size at which a chunk is complete. A single record batch can exceed it.
	ChunkBytes = 8 << 20
	// maxStaleMs limits how long a backup retains records that compaction has removed from the log.
	maxStaleMs = 7 * 24 * 60 * 60 * 1000
)

// HasGenerations reports whether the partitions of a topic are backed up. The transaction log is not, because its state would contradict the partitions,
// which have other recovery points. The share state topic is backed up like a compacted topic, although its coordinator deletes the obsolete records.
func HasGenerations(topic string, compacted bool) bool {
	return compacted && topic != kafka.TransactionsTopic || topic == kafka.ShareStateTopic
}

// NeedsRewrite reports whether the whole log should be uploaded again, instead of extending the generation. logBytes is the current size of the log.
// Extending is cheaper, but retains records that compaction has removed, and adds a small chunk each time.
func (g *Generation) NeedsRewrite(logBytes, nowMs int64) bool {
	size := g.Bytes()
	// A larger log may accumulate more small chunks, because a rewrite costs more.
	maxChunks := 64 + min(size>>20, 2000) + size/ChunkBytes
	return size > 2*logBytes+1<<20 || int64(len(g.Chunks)) > maxChunks || size > logBytes && nowMs-g.FullAtMs > maxStaleMs
}

// CompleteIn reports whether the listed objects include the generation and all of its chunks.
func (g *Generation) CompleteIn(listed []LogObject) bool {
	missing := g.objects()
	for _, o := range listed {
		delete(missing, o)
	}
	return len(missing) == 0
}

func (g *Generation) objects() map[LogObject]bool {
	all := map[LogObject]bool{g.Object(): true}
	for _, c := range g.Chunks {
		all[g.ChunkObject(c)] = true
	}
	return all
}

// KeptGenerations is the number of generations that are retained for each partition. The older one is used if the latest is corrupt.
const KeptGenerations = 2

// Obsolete returns the objects of one partition that a leader may delete, with generations before chunks. own holds the latest generations that it has
// written in its epoch. If sole is true, they replace all others.
//
// A leader never deletes an object of a later epoch, and a generation uses only chunks of its own epoch. A deposed leader therefore cannot damage the
// backup of its successor. Until the leader has enough generations of its own, it also retains the latest generation of a predecessor. While it has
// none, it retains every generation, because the latest one may be incomplete or corrupt.
func Obsolete(listed []LogObject, leader Position, own []*Generation, sole bool) []LogObject {
	candidates := slices.DeleteFunc(slices.Clone(listed), func(o LogObject) bool { return o.Epoch > leader.Epoch })
	for _, g := range own {
		used := g.objects()
		candidates = slices.DeleteFunc(candidates, func(o LogObject) bool { return used[o] })
	}
	var generations, chunks []LogObject
	for _, o := range candidates {
		if o.Kind == GenerationObject {
			generations = append(generations, o)
		} else {
			chunks = append(chunks, o)
		}
	}
	obsolete := slices.Concat(generations, chunks)
	if len(own) >= KeptGenerations || sole && len(own) > 0 || len(generations) == 0 {
		return obsolete
	}
	if len(own) > 0 {
		generations = []LogObject{slices.MaxFunc(generations, LogObject.Compare)}
	}
	return slices.DeleteFunc(obsolete, func(o LogObject) bool {
		return slices.ContainsFunc(generations, func(g LogObject) bool { return o.Epoch == g.Epoch && o.Serial <= g.Serial })
	})
}
