package core

import "kvorum/broker/coordinator/group/core/kind"

// tree is a sorted map that can be copied in constant time.
type (
	tree[V any]       = kind.Tree[V]
	sortedTree[V any] = kind.SortedTree[V]
)

func newTree[V any]() tree[V] { return kind.NewTree[V]() }
