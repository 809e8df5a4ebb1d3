// Package topics creates, describes, changes and deletes topics for admin, and selects topics by pattern. It is the only user of kafka-go.
package topics
