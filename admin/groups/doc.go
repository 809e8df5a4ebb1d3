// Package groups lists, describes, watches and deletes classic, consumer, share and streams groups, and manages their configs and committed offsets.
//
// Use [Summarize] to monitor the lag of many groups, and [Describe] for the members and partitions of a few. To reset offsets, stop the group's members,
// call [PlanReset], and pass the plan to [ResetOffsets].
package groups
