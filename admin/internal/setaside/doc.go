// Package setaside lists, exports and deletes, for admin, the log data that running brokers have set aside instead of discarding.
package setaside
