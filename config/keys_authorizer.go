package config

// authorizerKeys defines the authorization configs.
var authorizerKeys = table(ScopeNode, []Key{
	{Name: "authorizer.class.name", Type: String, Default: is(""), Effect: OnController,
		Doc: "Set to org.apache.kafka.metadata.authorizer.StandardAuthorizer to enable ACLs. Empty disables authorization."},
	{Name: "super.users", Type: String, Default: is(""), Effect: OnController,
		Doc: "Principals that are allowed every operation, as User:name;User:name."},
	{Name: "allow.everyone.if.no.acl.found", Type: Boolean, Default: is("false"), Effect: OnController,
		Doc: "Allows all operations on a resource that has no ACLs."},
	{Name: "principal.builder.class", Type: Class,
		Default: is("org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder"), Scopes: perBroker,
		Effect: Rejected, Doc: "Java class that derives the principal of a connection."},
	{Name: "security.providers", Type: String, Default: unset, Effect: Rejected,
		Doc: "Java classes that provide security algorithms."},
})
