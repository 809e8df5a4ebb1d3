# The cases of Apache Kafka's suite that cannot pass against kvorum. They still run, and must fail in the listed way.
#
#   internals   Why the cases need a broker in the test's JVM.
#   difference  Which intended behavior of kvorum the cases contradict.
#   documented  For a difference, the text in docs/reference/differences.md that describes it.
#   failure     A regular expression that the stack trace must match.
#   sometimes   Whether the cases can also pass, depending on timing.
#   cases       CLASS/METHOD, or CLASS/METHOD/CASE for a single cluster configuration.

- internals: The tests read, append to, roll or compact a partition through the broker's log objects.
  failure: 'needs JVM internals: LogManager\.get(OrCreate)?Log'
  cases:
    - GroupCoordinatorIntegrationTest/testCoordinatorFailoverAfterCompactingPartitionWithConsumerGroupDeleted
    - GroupCoordinatorIntegrationTest/testCoordinatorFailoverAfterCompactingPartitionWithConsumerGroupMemberJoiningAndLeaving
    - GroupCoordinatorIntegrationTest/testCoordinatorFailoverAfterCompactingPartitionWithStreamsGroupDeleted
    - GroupCoordinatorIntegrationTest/testCoordinatorFailoverAfterCompactingPartitionWithStreamsGroupMemberJoiningAndLeaving
    - GroupCoordinatorIntegrationTest/testCoordinatorFailoverAfterCompactingPartitionWithUpgradedConsumerGroup
    - GroupCoordinatorIntegrationTest/testCoordinatorFailoverAfterCompactingPartitionWithUpgradedConsumerGroupAndTombstoneRemoved
    - GroupCoordinatorIntegrationTest/testCoordinatorFailoverAfterCompactingPartitionWithUpgradedSimpleConsumerGroup
    - GroupCoordinatorIntegrationTest/testCoordinatorFailoverAfterCompactingPartitionWithUpgradedSimpleStreamsGroup
    - GroupCoordinatorIntegrationTest/testCoordinatorFailoverAfterCompactingPartitionWithUpgradedStreamsGroup
    - GroupCoordinatorIntegrationTest/testCoordinatorFailoverAfterCompactingPartitionWithUpgradedStreamsGroupAndTombstoneRemoved
    - GroupCoordinatorIntegrationTest/testCoordinatorFailoverCompactingPartitionWithManualOffsetCommitsAndConsumerGroupMemberUnsubscribingAndResubscribing
    - GroupCoordinatorIntegrationTest/testCoordinatorFailoverCompactingPartitionWithStreamsGroupMemberLeavingAndRejoining
    - GroupCoordinatorIntegrationTest/testGroupCoordinatorPropagatesOffsetsTopicCompressionCodec
    - LogManagerIntegrationTest/testIOExceptionOnLogSegmentCloseResultsInRecovery
    - LogManagerIntegrationTest/testRestartBrokerNoErrorIfMissingPartitionMetadata
    - LogOffsetTest/testFetchOffsetByTimestampForMaxTimestampAfterTruncate
    - LogOffsetTest/testFetchOffsetByTimestampForMaxTimestampWithEmptyLog
    - LogOffsetTest/testFetchOffsetByTimestampForMaxTimestampWithUnorderedTimestamps
    - LogOffsetTest/testGetOffsetsAfterDeleteRecords
    - LogOffsetTest/testGetOffsetsBeforeEarliestTime
    - LogOffsetTest/testGetOffsetsBeforeLatestTime
    - ReplicaFetchTest/testReplicaFetcherThread

- internals: The test reads a field of the broker's log manager.
  failure: 'needs JVM internals: LogManager\.initialDefaultConfig'
  cases:
    - MinInSyncReplicasConfigTest/testDefaultKafkaConfig

- internals: The tests read the quorum leader or the snapshots from a node's Raft client object.
  failure: 'needs JVM internals: \w+\.raftManager'
  cases:
    - AllocateProducerIdsRequestTest/testAllocateProducersIdSentToController
    - AllocateProducerIdsRequestTest/testAllocateProducersIdSentToNonController
    - RaftClusterSnapshotTest/testSnapshotsGenerated

- internals: The tests read connection limits from the fields of a node's socket server.
  failure: 'needs JVM internals: SocketServer\.connectionQuotas'
  cases:
    - BootstrapControllersIntegrationTest/testIncrementalAlterConfigs
    - BootstrapControllersIntegrationTest/testIncrementalAlterConfigsByAllControllersWithDynamicQuorum
    - BootstrapControllersIntegrationTest/testIncrementalAlterConfigsByControllers
    - BootstrapControllersIntegrationTest/testIncrementalAlterConfigsBySingleControllerWithDynamicQuorum
    - ClientQuotasRequestTest/testAlterIpQuotasRequest

- internals: The tests look for the broker's metrics in the registry of their own JVM.
  failure: 'checkReplicaManagerMetrics|ProduceRequestTest\.java:191'
  cases:
    - BrokerMetricNamesTest/testMetrics
    - ProduceRequestTest/testCorruptLz4ProduceRequest

- internals: The tests load their own metrics reporter into the broker and read its static fields.
  failure: 'EndToEndClusterIdTest\.java:133'
  cases:
    - EndToEndClusterIdTest/testEndToEndWithClassicProtocol
    - EndToEndClusterIdTest/testEndToEndWithConsumerProtocol

- internals: The tests load their own principal builder, replica selector or remote storage classes into the broker.
  failure: '(principal\.builder|replica\.selector|remote\.log)\S+: (not supported|kvorum cannot load Java classes)'
  cases:
    - ConsumerGroupCommandAuthorizationTest/testDescribeGroupCliWithGroupDescribe
    - MonitorablePluginsIntegrationTest/testMonitorableServerPlugins

- internals: The tests load their own task assignor class into the broker.
  failure: 'CustomStreamsTaskAssignor'
  cases:
    - StreamsGroupHeartbeatRequestTest/testAlterStreamsAssignorNameGroupConfigWithCustomAssignor
    - StreamsGroupHeartbeatRequestTest/testDescribeStreamsAssignorNameGroupConfigFallsBackToAssignorName
    - StreamsGroupHeartbeatRequestTest.WithAssignmentBatchingDisabledTest/testAlterStreamsAssignorNameGroupConfigWithCustomAssignor
    - StreamsGroupHeartbeatRequestTest.WithAssignmentBatchingDisabledTest/testDescribeStreamsAssignorNameGroupConfigFallsBackToAssignorName

- internals: The tests load a topology description plugin into the broker.
  failure: 'but was: <35>|did not solicit a topology description|assertDescribeStreamsGroupWithTopologyOption'
  cases:
    - DescribeStreamsGroupTest/testDescribeStreamsGroups
    - StreamsGroupTopologyDescriptionRequestTest/testDeleteGroupWithStoredTopologyDescription
    - StreamsGroupTopologyDescriptionRequestTest/testHeartbeatSolicitsPushAndDescribeReturnsStoredTopologyDescription
    - StreamsGroupTopologyDescriptionRequestTest/testStreamsGroupTopologyDescriptionUpdateValidationErrors

- difference: The test changes the level of a Java logger.
  documented: a node has no Java loggers
  failure: 'Invalid broker logger'
  cases:
    - ConfigCommandIntegrationTest/testBrokerLoggerConfigUpdate

- difference: The tests use Apache Kafka's LocalTieredStorage plugin.
  documented: Other plugins are not supported
  failure: 'kvorum cannot load Java classes'
  cases:
    - GetOffsetShellTest/testGetOffsetsByEarliestLocalSpec
    - GetOffsetShellTest/testGetOffsetsByEarliestTieredSpec
    - GetOffsetShellTest/testGetOffsetsByLatestTieredSpec

- difference: The tests expect version 6 of InitProducerId, which is unreleased.
  documented: Unreleased API versions and feature levels
  failure: 'InitProducerId\(22\): 0 to 6|max version for API key 22\. ==> expected: <6> but was: <5>'
  cases:
    - BrokerApiVersionsCommandTest/testBrokerApiVersionsCommandOutput
    - ClusterToolTest/testApiVersionsCommandOutputUsingBrokerServer
    - SaslApiVersionsRequestTest/testApiVersionsRequestBeforeSaslHandshakeRequest
    - SaslApiVersionsRequestTest/testApiVersionsRequestWithUnsupportedVersion

- difference: The tests expect metadata.version 4.5-IV0 (level 34), which is unreleased.
  documented: Unreleased API versions and feature levels
  failure: 'max_version_level:34.*max_version_level:33|versions 7-34>.*versions 7-33>'
  cases:
    - BootstrapControllersIntegrationTest/testDescribeFeatures
    - BootstrapControllersIntegrationTest/testDescribeFeaturesByControllers
    - FeatureCommandTest/testDowngradeMetadataVersionWithKRaft

- difference: >-
    The tests expect the exact API list of an Apache Kafka controller. kvorum omits the three election APIs and two APIs that Apache Kafka only
    advertises, and adds DescribeLogDirs.
  documented: Controllers replicate over their own Raft transport
  failure: 'expected: <42> but was: <38>|DescribeLogDirs\(35\): UNSUPPORTED'
  cases:
    - ApiVersionsRequestTest/testApiVersionsRequestValidationV0ThroughControllerListener
    - ClusterToolTest/testApiVersionsCommandOutputUsingController

- difference: The tests expect a static quorum, in which kraft.version is 0 and voters have no directory ID.
  documented: A quorum always has `kraft.version` 1
  failure: 'expected: <6> but was: <7>|FeatureCommandTest\.java:(65|104|253|390)\)|MetadataQuorumCommandTest\.java:119'
  cases:
    - ApiVersionsRequestTest/testApiVersionsRequest
    - ApiVersionsRequestTest/testApiVersionsRequestIncludesUnreleasedApis
    - ApiVersionsRequestTest/testApiVersionsRequestMetadataClusterCheckPass
    - ApiVersionsRequestTest/testApiVersionsRequestThroughControllerListener
    - FeatureCommandTest/testDescribeWithKRaft
    - FeatureCommandTest/testDescribeWithKRaftAndBootstrapControllers
    - FeatureCommandTest/testDescribeWithUnstableFeatureVersions
    - FeatureCommandTest/testDowngradeWithReleaseVersion
    - MetadataQuorumCommandTest/testDescribeQuorumStatusSuccessful/combined-2
    - MetadataQuorumCommandTest/testDescribeQuorumStatusSuccessful/isolated-2

- difference: The tests format a quorum of two controllers.
  documented: A new quorum must have 1, 3 or 5 controllers
  failure: 'must have 1, 3 or 5 controllers, not 2'
  cases:
    - FeatureCommandTest/testDescribeWithUnstableApiVersions
    - MetadataQuorumCommandTest/testDescribeQuorumReplicationSuccessful/combined-1
    - MetadataQuorumCommandTest/testDescribeQuorumReplicationSuccessful/combined-3
    - MetadataQuorumCommandTest/testDescribeQuorumReplicationSuccessful/isolated-1
    - MetadataQuorumCommandTest/testDescribeQuorumReplicationSuccessful/isolated-3
    - MetadataQuorumCommandTest/testDescribeQuorumStatusSuccessful/combined-1
    - MetadataQuorumCommandTest/testDescribeQuorumStatusSuccessful/combined-3
    - MetadataQuorumCommandTest/testDescribeQuorumStatusSuccessful/isolated-1
    - MetadataQuorumCommandTest/testDescribeQuorumStatusSuccessful/isolated-3

- difference: The tests expect the last leader in the last known ELR, which Apache Kafka elects without comparing logs.
  documented: Last known ELR
  failure: 'EligibleLeaderReplicasIntegrationTest\.java:(196|319)\)'
  cases:
    - EligibleLeaderReplicasIntegrationTest/testElrMemberCanBeElected
    - EligibleLeaderReplicasIntegrationTest/testLastKnownLeaderShouldBeElectedIfEmptyElr

- difference: The test simulates data loss by deleting the clean shutdown file. The broker can still prove that it has lost no writes.
  documented: Restart without a clean shutdown file
  failure: 'EligibleLeaderReplicasIntegrationTest\.java:273'
  cases:
    - EligibleLeaderReplicasIntegrationTest/testElrMemberShouldBeKickOutWhenUncleanShutdown

- difference: The tests expect an error in the response to the Metadata request that creates a topic.
  documented: waits up to 500 ms for the new topic
  failure: 'expected: <UNKNOWN_TOPIC_OR_PARTITION> but was: <(null|NONE)>'
  sometimes: true
  cases:
    - MetadataRequestTest/testAutoCreateTopicWithInvalidReplicationFactor
    - MetadataRequestTest/testAutoTopicCreation

- difference: The test expects producer ID 0, which only one of its brokers can assign.
  documented: Brokers reserve blocks of producer IDs
  failure: 'expected: <0> but was: <\d+000>'
  sometimes: true
  cases:
    - ConsoleConsumerTest/testTransactionLogMessageFormatter

- difference: The tests expect groups and members in the iteration order of Apache Kafka's hash tables.
  documented: Groups and members can be listed in a different order
  failure: 'expected: .*grp-4.*grp-1.* but was: .*grp-1.*grp-4|expected: .*member-2.*member-1.* but was: .*member-1.*member-2'
  cases:
    - ConsumerGroupDescribeRequestTest/testConsumerGroupDescribeWithNewGroupCoordinator
    - ListGroupsRequestTest/testListGroupsWithNewConsumerGroupProtocol

- difference: The tests count member epochs, and kvorum uses one more to assign partitions sooner. They pass with assignment batching disabled.
  documented: An empty assignment does not start the assignment interval
  failure: 'expected: <3> but was: <4>|expected: <4> but was: <5>'
  cases:
    - ShareGroupHeartbeatRequestTest/testGroupCoordinatorChange
    - ShareGroupHeartbeatRequestTest/testMemberLeavingAndRejoining
    - ShareGroupHeartbeatRequestTest/testPartitionAssignmentWithChangingTopics
    - ShareGroupHeartbeatRequestTest/testShareGroupHeartbeatIsAccessibleWhenShareGroupIsEnabled
    - ShareGroupHeartbeatRequestTest/testShareGroupHeartbeatWithMultipleMembers

- difference: >-
    The test reports that a member owns no tasks, and mistakes the repeated assignment in the response for a new one. It passes if the assignment
    interval has elapsed by then.
  documented: repeats the assignment
  failure: 'Each active task should have one standby task|should have standby tasks after config change'
  sometimes: true
  cases:
    - StreamsGroupHeartbeatRequestTest/testDynamicGroupConfig
