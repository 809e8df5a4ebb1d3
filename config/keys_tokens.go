package config

// tokenKeys defines the delegation token configs.
var tokenKeys = table(ScopeNode, []Key{
	{Name: "delegation.token.secret.key", Type: Password, Default: unset, Effect: OnController,
		Doc: "Secret key for generating and verifying delegation tokens. Tokens are disabled if it is not set. It must be the same on every controller and broker."},
	{Name: "delegation.token.expiry.check.interval.ms", Type: Long, Default: is("3600000"), Valid: atLeast(1), Effect: Ignored,
		Doc: "Interval between checks for expired delegation tokens."},
	{Name: "delegation.token.expiry.time.ms", Type: Long, Default: is("86400000"), Valid: atLeast(1), Effect: OnController,
		Doc: "Time after which a delegation token expires unless it is renewed."},
	{Name: "delegation.token.max.lifetime.ms", Type: Long, Default: is("604800000"), Valid: atLeast(1), Effect: OnController,
		Doc: "Maximum lifetime of a delegation token, after which it cannot be renewed."},
})
