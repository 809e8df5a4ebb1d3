// Package share is the share coordinator. It runs the broker/coordinator/share/core state machine for each partition of __share_group_state that this broker
// leads, and handles the share state requests of partition leaders and group coordinators. It also contains the client for those requests (Persister
// in Apache Kafka).
//
//	handler → Coordinator → statelog.Runtime (one loop per partition) → state machine
//	                                                                    │ core.Prune
//	                                     redundant records are deleted ◀┘
package share
