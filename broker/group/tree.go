package group

import "kvorum/broker/group/kind"

// tree is a sorted map that can be copied in constant time.
type (
	tree[V any]       = kind.Tree[V]
	sortedTree[V any] = kind.SortedTree[V]
)

func newTree[V any]() tree[V] { return kind.NewTree[V]() }
