// Package quorum describes the metadata quorum, and adds, removes and unregisters controllers. To change the voters, call [PlanVoterChange] and pass the
// plan to [ChangeVoters].
//
// The functions take an admin.Access, because they also work without brokers. Set its Brokers to controller addresses, or set ThroughBrokers.
package quorum
