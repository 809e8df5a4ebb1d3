// Package groups lists, describes, watches and deletes groups of every type for admin, and resets and deletes their committed offsets.
package groups
