// Package errors forwards to package errcode. Programs written against earlier releases import it to inspect the errors that package admin returns.
//
// Deprecated: Use kvorum/protocol/errcode.
package errors

import "kvorum/protocol/errcode"

// Code is an error code of the Kafka protocol.
type Code = errcode.Code

// Error is an error with a Code.
type Error = errcode.Error

// New calls [errcode.New].
func New(code Code, format string, args ...any) *Error { return errcode.New(code, format, args...) }

// CodeOf calls [errcode.CodeOf].
func CodeOf(err error) Code { return errcode.CodeOf(err) }

// From calls [errcode.From].
func From(err error) (Code, *string) { return errcode.From(err) }

// The codes that were released at this import path. New codes are added only to package errcode.
const (
	UnknownServerError                 = errcode.UnknownServerError
	None                               = errcode.None
	OffsetOutOfRange                   = errcode.OffsetOutOfRange
	CorruptMessage                     = errcode.CorruptMessage
	UnknownTopicOrPartition            = errcode.UnknownTopicOrPartition
	InvalidFetchSize                   = errcode.InvalidFetchSize
	LeaderNotAvailable                 = errcode.LeaderNotAvailable
	NotLeaderOrFollower                = errcode.NotLeaderOrFollower
	RequestTimedOut                    = errcode.RequestTimedOut
	BrokerNotAvailable                 = errcode.BrokerNotAvailable
	ReplicaNotAvailable                = errcode.ReplicaNotAvailable
	MessageTooLarge                    = errcode.MessageTooLarge
	StaleControllerEpoch               = errcode.StaleControllerEpoch
	OffsetMetadataTooLarge             = errcode.OffsetMetadataTooLarge
	NetworkException                   = errcode.NetworkException
	CoordinatorLoadInProgress          = errcode.CoordinatorLoadInProgress
	CoordinatorNotAvailable            = errcode.CoordinatorNotAvailable
	NotCoordinator                     = errcode.NotCoordinator
	InvalidTopicException              = errcode.InvalidTopicException
	RecordListTooLarge                 = errcode.RecordListTooLarge
	NotEnoughReplicas                  = errcode.NotEnoughReplicas
	NotEnoughReplicasAfterAppend       = errcode.NotEnoughReplicasAfterAppend
	InvalidRequiredAcks                = errcode.InvalidRequiredAcks
	IllegalGeneration                  = errcode.IllegalGeneration
	InconsistentGroupProtocol          = errcode.InconsistentGroupProtocol
	InvalidGroupID                     = errcode.InvalidGroupID
	UnknownMemberID                    = errcode.UnknownMemberID
	InvalidSessionTimeout              = errcode.InvalidSessionTimeout
	RebalanceInProgress                = errcode.RebalanceInProgress
	InvalidCommitOffsetSize            = errcode.InvalidCommitOffsetSize
	TopicAuthorizationFailed           = errcode.TopicAuthorizationFailed
	GroupAuthorizationFailed           = errcode.GroupAuthorizationFailed
	ClusterAuthorizationFailed         = errcode.ClusterAuthorizationFailed
	InvalidTimestamp                   = errcode.InvalidTimestamp
	UnsupportedSASLMechanism           = errcode.UnsupportedSASLMechanism
	IllegalSASLState                   = errcode.IllegalSASLState
	UnsupportedVersion                 = errcode.UnsupportedVersion
	TopicAlreadyExists                 = errcode.TopicAlreadyExists
	InvalidPartitions                  = errcode.InvalidPartitions
	InvalidReplicationFactor           = errcode.InvalidReplicationFactor
	InvalidReplicaAssignment           = errcode.InvalidReplicaAssignment
	InvalidConfig                      = errcode.InvalidConfig
	NotController                      = errcode.NotController
	InvalidRequest                     = errcode.InvalidRequest
	UnsupportedForMessageFormat        = errcode.UnsupportedForMessageFormat
	PolicyViolation                    = errcode.PolicyViolation
	OutOfOrderSequenceNumber           = errcode.OutOfOrderSequenceNumber
	DuplicateSequenceNumber            = errcode.DuplicateSequenceNumber
	InvalidProducerEpoch               = errcode.InvalidProducerEpoch
	InvalidTxnState                    = errcode.InvalidTxnState
	InvalidProducerIDMapping           = errcode.InvalidProducerIDMapping
	InvalidTransactionTimeout          = errcode.InvalidTransactionTimeout
	ConcurrentTransactions             = errcode.ConcurrentTransactions
	TransactionCoordinatorFenced       = errcode.TransactionCoordinatorFenced
	TransactionalIDAuthorizationFailed = errcode.TransactionalIDAuthorizationFailed
	SecurityDisabled                   = errcode.SecurityDisabled
	OperationNotAttempted              = errcode.OperationNotAttempted
	KafkaStorageError                  = errcode.KafkaStorageError
	LogDirNotFound                     = errcode.LogDirNotFound
	SASLAuthenticationFailed           = errcode.SASLAuthenticationFailed
	UnknownProducerID                  = errcode.UnknownProducerID
	ReassignmentInProgress             = errcode.ReassignmentInProgress
	DelegationTokenAuthDisabled        = errcode.DelegationTokenAuthDisabled
	DelegationTokenNotFound            = errcode.DelegationTokenNotFound
	DelegationTokenOwnerMismatch       = errcode.DelegationTokenOwnerMismatch
	DelegationTokenRequestNotAllowed   = errcode.DelegationTokenRequestNotAllowed
	DelegationTokenAuthorizationFailed = errcode.DelegationTokenAuthorizationFailed
	DelegationTokenExpired             = errcode.DelegationTokenExpired
	InvalidPrincipalType               = errcode.InvalidPrincipalType
	NonEmptyGroup                      = errcode.NonEmptyGroup
	GroupIDNotFound                    = errcode.GroupIDNotFound
	FetchSessionIDNotFound             = errcode.FetchSessionIDNotFound
	InvalidFetchSessionEpoch           = errcode.InvalidFetchSessionEpoch
	ListenerNotFound                   = errcode.ListenerNotFound
	TopicDeletionDisabled              = errcode.TopicDeletionDisabled
	FencedLeaderEpoch                  = errcode.FencedLeaderEpoch
	UnknownLeaderEpoch                 = errcode.UnknownLeaderEpoch
	UnsupportedCompressionType         = errcode.UnsupportedCompressionType
	StaleBrokerEpoch                   = errcode.StaleBrokerEpoch
	OffsetNotAvailable                 = errcode.OffsetNotAvailable
	MemberIDRequired                   = errcode.MemberIDRequired
	PreferredLeaderNotAvailable        = errcode.PreferredLeaderNotAvailable
	GroupMaxSizeReached                = errcode.GroupMaxSizeReached
	FencedInstanceID                   = errcode.FencedInstanceID
	EligibleLeadersNotAvailable        = errcode.EligibleLeadersNotAvailable
	ElectionNotNeeded                  = errcode.ElectionNotNeeded
	NoReassignmentInProgress           = errcode.NoReassignmentInProgress
	GroupSubscribedToTopic             = errcode.GroupSubscribedToTopic
	InvalidRecord                      = errcode.InvalidRecord
	UnstableOffsetCommit               = errcode.UnstableOffsetCommit
	ThrottlingQuotaExceeded            = errcode.ThrottlingQuotaExceeded
	ProducerFenced                     = errcode.ProducerFenced
	ResourceNotFound                   = errcode.ResourceNotFound
	DuplicateResource                  = errcode.DuplicateResource
	UnacceptableCredential             = errcode.UnacceptableCredential
	InconsistentVoterSet               = errcode.InconsistentVoterSet
	InvalidUpdateVersion               = errcode.InvalidUpdateVersion
	FeatureUpdateFailed                = errcode.FeatureUpdateFailed
	PrincipalDeserializationFailure    = errcode.PrincipalDeserializationFailure
	SnapshotNotFound                   = errcode.SnapshotNotFound
	PositionOutOfRange                 = errcode.PositionOutOfRange
	UnknownTopicID                     = errcode.UnknownTopicID
	DuplicateBrokerRegistration        = errcode.DuplicateBrokerRegistration
	BrokerIDNotRegistered              = errcode.BrokerIDNotRegistered
	InconsistentTopicID                = errcode.InconsistentTopicID
	InconsistentClusterID              = errcode.InconsistentClusterID
	TransactionalIDNotFound            = errcode.TransactionalIDNotFound
	FetchSessionTopicIDError           = errcode.FetchSessionTopicIDError
	IneligibleReplica                  = errcode.IneligibleReplica
	NewLeaderElected                   = errcode.NewLeaderElected
	OffsetMovedToTieredStorage         = errcode.OffsetMovedToTieredStorage
	FencedMemberEpoch                  = errcode.FencedMemberEpoch
	UnreleasedInstanceID               = errcode.UnreleasedInstanceID
	UnsupportedAssignor                = errcode.UnsupportedAssignor
	StaleMemberEpoch                   = errcode.StaleMemberEpoch
	MismatchedEndpointType             = errcode.MismatchedEndpointType
	UnsupportedEndpointType            = errcode.UnsupportedEndpointType
	UnknownControllerID                = errcode.UnknownControllerID
	UnknownSubscriptionID              = errcode.UnknownSubscriptionID
	TelemetryTooLarge                  = errcode.TelemetryTooLarge
	InvalidRegistration                = errcode.InvalidRegistration
	TransactionAbortable               = errcode.TransactionAbortable
	InvalidRecordState                 = errcode.InvalidRecordState
	ShareSessionNotFound               = errcode.ShareSessionNotFound
	InvalidShareSessionEpoch           = errcode.InvalidShareSessionEpoch
	FencedStateEpoch                   = errcode.FencedStateEpoch
	InvalidVoterKey                    = errcode.InvalidVoterKey
	DuplicateVoter                     = errcode.DuplicateVoter
	VoterNotFound                      = errcode.VoterNotFound
	InvalidRegularExpression           = errcode.InvalidRegularExpression
	RebootstrapRequired                = errcode.RebootstrapRequired
	StreamsInvalidTopology             = errcode.StreamsInvalidTopology
	StreamsInvalidTopologyEpoch        = errcode.StreamsInvalidTopologyEpoch
	StreamsTopologyFenced              = errcode.StreamsTopologyFenced
	ShareSessionLimitReached           = errcode.ShareSessionLimitReached
	GroupDeletionFailed                = errcode.GroupDeletionFailed
	StreamsTopologyDescriptionFailed   = errcode.StreamsTopologyDescriptionFailed
	ControllerIDNotRegistered          = errcode.ControllerIDNotRegistered
)
