// Package undelete lists, restores and purges the deleted topics that kvorum brokers retain. Call [ForecastRestore] before you delete a topic, and
// [DeletedTopics] and [RestoreTopic] to undo a deletion. [AdoptTopic] creates a topic from stray logs.
package undelete
