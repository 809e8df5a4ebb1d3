package config

// clientMetricsKeys defines the configs of a client metrics subscription (ClientMetricsConfigs).
var clientMetricsKeys = table(ScopeClientMetrics, []Key{
	{Name: "metrics", Type: List, Default: is(""), Valid: listOf(emptyAllowed),
		Doc: "Name prefixes of the metrics that clients push, or * for all metrics."},
	{Name: "interval.ms", Type: Int, Default: is("300000"),
		Doc: "Interval at which a client pushes its metrics."},
	{Name: "match", Type: List, Default: is(""), Valid: listOf(emptyAllowed),
		Doc: "Clients that the subscription applies to, as a list of selector=regex pairs."},
})
