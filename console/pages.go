package console

// pages lists all pages of the console.
var pages = []*page{
	pageOf(page{pattern: "/{$}", api: "/cluster", under: "Cluster", live: always, title: named("Cluster")}, loadOverview, showOverview),
	pageOf(page{pattern: "/load", api: "/load", under: "Cluster", title: named("Recent activity")}, loadSamples, showSamples),
	pageOf(page{pattern: "/topics", api: "/topics", under: "Topics", title: named("Topics")}, loadTopics, showTopics),
	pageOf(page{pattern: "/topics/{topic}", api: "/topics/{topic}", under: "Topics", live: always, title: valueOf("topic"),
		requires: describeTopic}, loadTopicDetails, showTopic),
	pageOf(page{pattern: "/topics/{topic}/records", api: "/topics/{topic}/records", under: "Topics", title: recordsOf,
		requires: readTopic, ifDenied: showProduceOnly}, loadRecords, showRecords),
	pageOf(page{pattern: "/topics/{topic}/change", under: "Topics", title: valueOf("topic"),
		requires: describeTopic}, loadEditable, showChange),
	pageOf(page{pattern: "/deleted", api: "/deleted", under: "Topics", title: named("Deleted topics"),
		requires: alterCluster}, loadDeleted, showDeleted),
	pageOf(page{pattern: "/groups", api: "/groups", under: "Groups", title: named("Groups")}, loadGroups, showGroups),
	pageOf(page{pattern: "/groups/{group}", api: "/groups/{group}", under: "Groups", live: always, title: valueOf("group"),
		requires: describeGroup}, loadGroup, showGroup),
	pageOf(page{pattern: "/groups/{group}/seek", under: "Groups", title: valueOf("group"),
		requires: describeGroup}, loadGroup, showSeek),
	pageOf(page{pattern: "/quorum", api: "/quorum", under: "Quorum", live: always, title: named("Quorum"),
		requires: describeCluster}, loadQuorum, showQuorum),
	pageOf(page{pattern: "/quorum/changes", api: "/quorum/changes", under: "Quorum", title: named("Metadata history"),
		requires: readMetadataLog}, loadTimeline, showTimeline),
	pageOf(page{pattern: "/quorum/diff", api: "/quorum/diff", under: "Quorum", title: named("Metadata diff"),
		requires: readMetadataLog}, loadDifference, showDifference),
	pageOf(page{pattern: "/security", api: "/security", under: "Security", title: named("Security")}, loadSecurity, showSecurity),
	pageOf(page{pattern: "/migration", api: "/migration", under: "Migration", live: whileMarked, title: named("Migration from ZooKeeper")},
		loadMigration, showMigration),
}

// actions lists all changes that the console can make.
var actions = []*action{
	{"/topics", "Topics", planCreate},
	{"/topics/{topic}/configure", "Topics", planConfigure},
	{"/topics/{topic}/delete", "Topics", planDelete},
	{"/topics/{topic}/produce", "Topics", planProduce},
	{"/deleted/{id}/restore", "Topics", planRestore},
	{"/groups/{group}/seek", "Groups", planSeek},
}

func recordsOf(v *pageRequest) string { return "Records in " + v.PathValue("topic") }

func named(title string) func(*pageRequest) string { return func(*pageRequest) string { return title } }

func valueOf(name string) func(*pageRequest) string {
	return func(v *pageRequest) string { return v.PathValue(name) }
}
