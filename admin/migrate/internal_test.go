package migrate

// QueryCatalog is exported for a test that starts a broker. That test must be in package migrate_test, because kvorumtest imports this package.
var QueryCatalog = queryCatalog
