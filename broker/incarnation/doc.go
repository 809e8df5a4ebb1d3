// Package incarnation decides the identity with which a broker starts: whether it resumes the incarnation and broker epoch of its previous process,
// and whether it may serve from its last metadata image while no controller is available.
//
// At startup, the broker reads the identity recorded in each log directory (Record) and passes the result to Begin. Start.Serves then
// checks the last image of the metadata log. The simulator starts its brokers by the same rules. The package does no I/O.
//
// docs/internals/design/0008-serving-without-quorum.md explains why each rule is needed.
//
//kvorum:pure
package incarnation
