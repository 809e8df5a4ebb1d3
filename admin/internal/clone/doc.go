// Package clone copies a topic or a group's offsets within a cluster or to another cluster. It builds on packages topics, records and groups.
package clone
