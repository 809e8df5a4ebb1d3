package migrate

// QueryCatalog is exported for a test that starts a broker.
var QueryCatalog = queryCatalog
