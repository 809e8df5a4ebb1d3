// Package balance plans partition reassignments. The active controller and the admin client both describe the cluster to [Plan], and execute the moves
// that it returns.
//
//kvorum:pure
package balance
