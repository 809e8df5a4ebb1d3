// Package setaside lists, exports and deletes the log data that running brokers have set aside instead of discarding. Call [List] for truncated records or
// [ListStrays] for stray logs, and pass an entry to [Export], [Copy] or [Delete].
package setaside
