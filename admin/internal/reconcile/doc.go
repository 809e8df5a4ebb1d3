// Package reconcile reads a cluster's state for package declared, which computes a plan, and applies that plan to the cluster.
package reconcile
