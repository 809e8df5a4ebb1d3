// Package share serves share groups (KIP-932) from the partitions that this broker leads.
//
//	ShareFetch, ShareAcknowledge ──▶ Sessions: the partitions in each member's share session
//	                             ──▶ Shares ──▶ one loop per share-partition, which owns a core.Partition
//	                                              │      ▲
//	                         the replica's log ◀──┘      ╰─▶ the share coordinator, which persists delivery state
//
// A loop starts on the group's first fetch and loads its state from the share coordinator. It stops when this broker loses leadership of the
// partition or when no member of the group has a session on this broker. Records that are still acquired at that point are redelivered, to the same
// member or to another one.
package share
