// Package reconcile brings a cluster to the state that [kvorum/admin/declared] reads from YAML files. Call [Plan] to compare the two states, and use an
// [Applier] to make the changes. Pass the result of [Moves] to [kvorum/admin/reassign.Start] if the plan changes replicas.
package reconcile
