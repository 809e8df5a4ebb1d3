// Package reassign plans and runs partition reassignments, replication throttles and leader elections.
//
// Call [PlanBalance] or [PlanMoves], pass the moves to [Start], and poll [MovesOf] until it returns none. If you set a throttle, call [Unthrottle]
// afterwards. A connection remembers the throttles that it replaces, so use the same connection from the start of a plan to its end.
package reassign
