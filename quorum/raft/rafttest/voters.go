package rafttest

import (
	"kvorum/internal/kafka"
	"kvorum/metadatalog/record"
)

// Directory returns the ID of a node's metadata log directory.
func Directory(node kafka.NodeID) kafka.DirectoryID { return kafka.DirectoryID{0: 9, 15: byte(node)} }

// Endpoint returns the endpoint that a node advertises.
func Endpoint(node kafka.NodeID) record.Endpoint {
	return record.Endpoint{Name: "CONTROLLER", Host: "localhost", Port: uint16(9000 + node%100)}
}

// Voters returns the voter set that the first leader would write for the nodes.
func Voters(nodes ...kafka.NodeID) (set record.KRaftVoters) {
	for _, id := range nodes {
		at := Endpoint(id)
		set.Voters = append(set.Voters, record.QuorumVoter{VoterID: id, VoterDirectoryID: Directory(id),
			Endpoints: []record.VoterEndpoint{{Name: at.Name, Host: at.Host, Port: at.Port}}})
	}
	return set
}
