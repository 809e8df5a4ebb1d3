// Package visible tests read-your-writes consistency across brokers: a change made through one kvorum broker must be immediately visible on every
// other broker.
package visible
