package config

// auditKeys defines the audit log configs.
var auditKeys = table(ScopeNode, []Key{
	{Name: "kvorum.audit.file", Type: String, Default: is(""), Effect: OnController,
		Doc: "File to which the node writes audit events as JSON lines in OCSF format. Empty disables the file. Authentication failures and denied requests are " +
			"always recorded. If the file cannot be written, the node logs the error and keeps running."},
	{Name: "kvorum.audit.file.max.bytes", Type: Long, Default: is("104857600"), Valid: atLeast(1 << 20), Effect: OnController,
		Doc: "Size at which the audit file is rotated. The most recent rotated file is named FILE.1, the one before it FILE.2, and so on."},
	{Name: "kvorum.audit.file.count", Type: Int, Default: is("10"), Valid: between(1, 1000), Effect: OnController,
		Doc: "Number of audit files to retain, including the current one."},
	{Name: "kvorum.audit.topic", Type: String, Default: is(""), Effect: OnController,
		Doc: "Topic in this cluster that receives the same events as the audit file. It works with or without the file, and empty disables it. Create the topic " +
			"first. Controllers also write to it, so they need inter-broker credentials."},
	{Name: "kvorum.audit.events", Type: List, Default: is("management"), Valid: listOf(emptyAllowed, auditEvents[:]...), Effect: OnController,
		Doc: "Categories of allowed operations to record: cluster changes (management), successful authentications (authentication), and which principals write " +
			"to (produce) or read from (consume) which topics."},
	{Name: "kvorum.audit.excluded.principals", Type: String, Default: is(""), Effect: OnController,
		Doc: "Principals whose allowed operations are not recorded, as User:name;User:name."},
	{Name: "kvorum.audit.excluded.topics", Type: List, Default: is(""), Valid: listOf(emptyAllowed), Effect: OnController,
		Doc: "Topics for which allowed produce and consume operations are not recorded."},
})
