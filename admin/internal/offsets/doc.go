// Package offsets parses positions in a partition, such as a time or a distance from the end, and resolves them to offsets for packages records, groups
// and clone.
package offsets
