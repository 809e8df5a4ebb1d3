// Package clone copies a topic or a group's offsets, within a cluster or to another cluster. Call [PlanTopic] and then [Topic.Run] to copy the records.
// Call [PlanGroup] to translate a group's offsets to the copy. To keep copying with identical offsets, use [kvorum/admin/mirrors].
package clone
