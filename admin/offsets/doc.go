// Package offsets defines positions in a partition, such as a time or a distance from the end. Create a [Position] with [AtOffset], [AtTime], [BeforeEnd]
// or [ParsePosition], and pass it to [kvorum/admin/records] or [kvorum/admin/groups].
package offsets
