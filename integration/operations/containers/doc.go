// Package containers runs the manifests in the deploy directory, and Docker Compose files written for the apache/kafka image, as local processes, so
// that they can be tested without a container engine. Each container gets its environment, its own address and persistent directories.
package containers
