// Package admin is the administrative client for kvorum and Apache Kafka clusters. The command line and the web console are built on it.
//
// Call [Connect] to get a [Cluster], and pass it to a function in the package for your subject:
//
//	c, err := admin.Connect(ctx, admin.Access{Brokers: []string{"localhost:9092"}, Timeout: 30 * time.Second})
//	if err != nil {
//		return err
//	}
//	defer c.Close()
//	lag, err := groups.Summarize(ctx, c)
//
// A parameter of type connection.Cluster takes your *Cluster. A parameter of type connection.Access takes an [Access], because that function opens its
// own connections, usually to the controllers.
//
// # Packages
//
//   - Topics and records: [kvorum/admin/topics], [kvorum/admin/records], [kvorum/admin/offsets], [kvorum/admin/schemas], [kvorum/admin/clone] and
//     [kvorum/admin/undelete].
//   - Clients: [kvorum/admin/groups], [kvorum/admin/transactions] and [kvorum/admin/clients].
//   - Security and policy: [kvorum/admin/security] and [kvorum/admin/guardrails].
//   - Topics as code: [kvorum/admin/declared] and [kvorum/admin/reconcile].
//   - Brokers and controllers: [kvorum/admin/cluster], [kvorum/admin/health], [kvorum/admin/quorum] and [kvorum/admin/features].
//   - Replica placement: [kvorum/admin/reassign] and [kvorum/admin/balancing].
//   - Mirroring: [kvorum/admin/mirrors], [kvorum/admin/mirrors/cutover] and [kvorum/admin/mirrors/verify].
//   - Storage: [kvorum/admin/storage], [kvorum/admin/scrub], [kvorum/admin/setaside] and [kvorum/admin/remoteverify].
//   - Backup, recovery and migration: [kvorum/admin/metadata], [kvorum/admin/restore], [kvorum/admin/retentionholds], [kvorum/admin/losses] and
//     [kvorum/admin/migrate].
//
// To authenticate to Amazon MSK with AWS IAM, also import [kvorum/security/mskiam], which links the AWS SDK.
//
// # Plans and errors
//
// Many changes take two calls: a function whose name starts with Plan returns what would change, and you pass that plan to a second function. Other
// changes have a dryRun parameter.
//
// If a call acts on several resources and only some of them fail, its error is [kvorum/admin/failure.Failures]. An error that implements
// [kvorum/admin/advice.Advising] suggests a next step. Pass a timeout to [Cluster.Explain] to find out whether no controller is active.
//
// # Compatibility
//
// A program that uses these packages keeps working with later releases. The exception is a name or a package whose documentation has a paragraph that
// starts with "Unstable:".
package admin
