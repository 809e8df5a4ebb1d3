// Package owntag declares every tagged field (KIP-482) that kvorum adds to Apache Kafka's requests, responses and records. Apache Kafka numbers its own
// fields from 0 and ignores these. So does a release of kvorum that does not know a field.
//
// Running nodes and stored data use the numbers, so a number never changes and is not reused after its field is removed. A new field takes a number
// that no other field has. A few older fields share a number, which is harmless only because they never appear in the same structure.
// TestOwnTags in package protocol enforces these rules.
//
//kvorum:pure
package owntag

// Fields of Fetch.
const (
	// RegularFetch is a field of a request for the metadata log. By sending it, a node commits to fetching again within half a second of each response, so
	// the controller can treat silence as a sign of failure. Its value is kafka.FetchApplied if the broker has applied everything before the fetch
	// offset, and is empty otherwise.
	RegularFetch = 20000
	// DiskStalled is an empty field of a follower's request. It asks the leader not to add the follower to an ISR.
	DiskStalled = 20004
	// Parking is a field of the requests and responses between kvorum brokers. A follower sets it only after its leader has, so Apache Kafka never
	// receives it. See docs/internals/design/0016-idle-partitions.md.
	Parking = 20006
	// DeletionNote is a field of a partition in the requests and responses between replicas, also in ListOffsets. It holds a deletion.Note.
	DeletionNote = 20007
	// WallClock is a field of a request for the metadata log. It holds the sender's wall-clock time in milliseconds, as 8 bytes.
	WallClock = 20008
	// Problems is a field of a request for the metadata log. It holds a JSON list of problem.Problem, which the active controller adds to its own
	// report. On a secured cluster, an administrator cannot connect to a dedicated controller.
	Problems = 20015
	// AllProblems is an empty field of the same request. It states that Problems is not limited to the node's external dependencies.
	AllProblems = 20045
	// RangeRead is a field of a partition. In a request, it is empty and asks for a range read. In the response, it holds AbortsUnknown and then varints:
	// the Answer, Next, Cleaned, Purged, Basis, and the producer and the first and last offset of each aborted transaction. A broker that ignores it
	// responds as it does to a consumer.
	RangeRead = 20018
	// FlushTime is a field of a follower's request. It holds the milliseconds, in 4 bytes, that the follower needs to flush a response.
	FlushTime = 20031
	// SparseEnd is a field of a response to a follower. At the top level it is empty, and states that the leader explains the gaps in its records. In a
	// partition, it holds the offset up to which gaps are legal, as 8 bytes. Without that field, the partition's records have no gap.
	SparseEnd = 20070
	// Arrival is a field of a partition in a response to a follower. It holds a time by which the records had reached the cluster, as 8 bytes of milliseconds.
	// The leader omits it for recent records.
	Arrival = 20074
	// History is a field of a response for the metadata log. It holds the sender's historyid.History in JSON.
	History = 20050
)

// Fields of DescribeQuorum and ApiVersions.
const (
	// QuorumChanges is a field of the DescribeQuorum response that only kvorum controllers set. It is one byte, which is 1 if the voter set has been
	// changed.
	QuorumChanges = 20000
	// RegisteredControllers is a field of the DescribeQuorum response from metadata.version 4.4-IV2. It holds the IDs of the controllers that
	// UnregisterController can remove, as 4 bytes each.
	RegisteredControllers = 20001
	// OwnRequests is a field of ApiVersions and DescribeQuorum. If a request has it, the response has it too and lists the keys of the kvorum-specific
	// requests that the listener (ApiVersions) or the active controller (DescribeQuorum) serves, with 2 bytes each. A client checks the list first because
	// a node closes the connection on an unknown key, which the client could not distinguish from a failure.
	OwnRequests = 20003
	// RaftAddress is a field of each node in the DescribeQuorum response. It holds the voter's Raft address, as host:port, if the voter set has that address.
	RaftAddress = 20011
	// Identity is a field of ApiVersions. It is empty in a request, and holds the node ID and the cluster ID in the response. KIP-1242 cannot replace it,
	// because a node that skips that check, as every controller does, responds like the expected node.
	Identity = 20017
)

// Fields of the other requests that controllers serve.
const (
	// Decommissioned is an empty field of the BrokerRegistration response. It tells a broker that its INVALID_REGISTRATION error is due to a decommission,
	// because the response has no error message.
	Decommissioned = 20005
	// SuspectLogs is a field of the BrokerHeartbeat request. It holds a topic ID and a 4-byte partition number for each suspect log. An empty value means
	// all logs.
	SuspectLogs = 20009
	// ForwardID is a field of an Envelope request. It holds a protocol.ForwardID.
	ForwardID = 20010
	// Handover is an empty field of a partition in an AlterPartition request (docs/internals/design/0027-corruption.md#fallbacks).
	Handover = 20019
	// FlushedLogs is a field of the BrokerRegistration request. It holds an 8-byte broker epoch, a byte that is 1 after a reboot, and topic names that are
	// separated by commas. A controller that ignores it treats the registration as one after an unclean shutdown.
	FlushedLogs = 20030
	// MinISR is an empty field of UpdateFeatures. A controller that applies the rule of package minisr repeats the field in a successful response, so that
	// the client does not need the permissions to apply the rule itself.
	MinISR = 20030
	// TokenProof is a field of DescribeConfigs. It holds a tokenproof.Proof in the request, and one byte in the response, which is 1 for a match.
	TokenProof = 20031
	// DefaultFactor is an empty field of a topic in a CreateTopics request. It states that no config chose the topic's replication factor.
	DefaultFactor = 20040
	// EndSessions is an empty field of AlterUserScramCredentials. It ends the sessions of the users in the request. A controller that supports it repeats the
	// field in the response, also to a request without users.
	EndSessions = 20071
	// DeletingDefaults is a field of the BrokerHeartbeat request. It holds the broker's defaults that delete something, as a JSON object of strings.
	DeletingDefaults = 20073
)

// Fields of the group and share coordinators. 0x6b76 is "kv" in ASCII.
const (
	// Rebalances requests the rebalance history in a DescribeGroups request, and each group in the response carries the history in it as a JSON list
	// (package protocol/rebalancelog). In a ListGroups request, it requests the names of the groups that are in a rebalance loop.
	Rebalances = 20002
	// CommitEvidence is a field of OffsetCommitValue. It holds the group coordinator's Evidence.
	CommitEvidence = 0x6b76
	// ShareWriter holds the epoch of the share coordinator's known Writer. It appears in both record types of __share_group_state, and in the partitions
	// of WriteShareGroupState requests and ReadShareGroupState responses.
	ShareWriter = 0x6b76
)

// Fields of the transaction coordinator. docs/internals/design/0032-transaction-markers.md has their layouts.
const (
	// TxnReports is a field of a marker in WriteTxnMarkers and of a transaction in AddPartitionsToTxn, in requests and responses.
	TxnReports = 20030
	// TxnHistory is a field of a value in __transaction_state.
	TxnHistory = 20031
	// TxnStarts is a field of the requests that have TxnReports, and of a value in __transaction_state.
	TxnStarts = 20032
)

// Condemned is an empty field of a segment in the checkpoint of the remote segment catalog (docs/internals/formats/remote-catalog.md).
const Condemned = 20072

// SegmentArrival is a field of a segment in __remote_log_metadata and in that checkpoint. It holds a time by which the segment's records had reached the
// cluster, as 4 bytes of seconds.
const SegmentArrival = 20075

// Fields of metadata records.
const (
	// SnapshotEndOffset is a field of a SnapshotHeader. It holds snapshot.Header.EndOffset.
	SnapshotEndOffset = 20020
	// Author is a field of a NoOpRecord. It holds a record.Author.
	Author = 0x6b76
	// Receipt is a field of a NoOpRecord. It holds a record.Receipt.
	Receipt = 0x6b77
)
