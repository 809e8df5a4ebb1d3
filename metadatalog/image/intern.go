package image

import (
	"slices"

	"kvorum/internal/kafka"
)

// interner deduplicates the slices of partitions, so that a cluster with a million partitions fits in memory. The ISR usually equals the replica
// list, empty slices become nil, and in a cluster with few brokers the replica and directory lists repeat.
//
// It caches a bounded number of slices, keeping the latest one per hash slot. The cache is disabled until a delta has stored enough partitions to
// justify its tables.
type interner struct {
	stored int
	table  *internTable
}

// internAfter is the number of partitions that a delta stores before it starts caching slices. internSlots is the size of each table (24 KiB). Twelve
// brokers have 1,320 possible lists of three replicas, and larger clusters benefit less.
const (
	internAfter = 256
	internSlots = 1024
)

type internTable struct {
	replicas    [internSlots][]kafka.BrokerID
	directories [internSlots][]kafka.DirectoryID
}

// compact replaces p's slices with equal ones that use less memory.
func (s *interner) compact(p *Partition) {
	p.Replicas = orNil(p.Replicas)
	p.ISR = orNil(p.ISR)
	p.ELR = orNil(p.ELR)
	p.LastKnownELR = orNil(p.LastKnownELR)
	p.Adding = orNil(p.Adding)
	p.Removing = orNil(p.Removing)
	if !slices.ContainsFunc(p.Directories, func(d kafka.DirectoryID) bool { return d != kafka.DirectoryMigrating }) {
		p.Directories = nil // nil means DirectoryMigrating for every replica
	}
	s.intern(p)
	if slices.Equal(p.ISR, p.Replicas) {
		p.ISR = p.Replicas
	}
}

func (s *interner) intern(p *Partition) {
	if s.stored++; s.stored < internAfter {
		return
	}
	if s.table == nil {
		s.table = new(internTable)
	}
	replicas := &s.table.replicas[hashBrokers(p.Replicas)%internSlots]
	if !slices.Equal(*replicas, p.Replicas) {
		*replicas = p.Replicas
	}
	p.Replicas = *replicas
	directories := &s.table.directories[hashDirectories(p.Directories)%internSlots]
	if !slices.Equal(*directories, p.Directories) {
		*directories = p.Directories
	}
	p.Directories = *directories
}

// hashFactor is the FNV-1a prime. A poor distribution only costs memory.
const hashFactor = 1099511628211

func hashBrokers(ids []kafka.BrokerID) (h uint64) {
	for _, id := range ids {
		h = (h ^ uint64(uint32(id))) * hashFactor
		h ^= h >> 32
	}
	return h
}

func hashDirectories(ids []kafka.DirectoryID) (h uint64) {
	for i := range ids {
		for _, b := range ids[i][8:] {
			h = (h ^ uint64(b)) * hashFactor
		}
	}
	return h ^ h>>32
}
