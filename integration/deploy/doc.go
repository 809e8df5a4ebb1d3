// Package deploy runs the manifests in the deploy directory as local processes, so that they can be tested without a container engine. Each container
// gets a network namespace, its environment, name resolution for the other containers, and persistent directories.
package deploy
