// Package topics creates, describes, changes and deletes topics, and selects topics by pattern.
//
// [List] and [Describe] return the partitions and their replicas. Pass the result to [Offsets], [Sizes] or [Tiers] for the details that need a request to
// each broker. To undo a deletion, use [kvorum/admin/undelete].
package topics
