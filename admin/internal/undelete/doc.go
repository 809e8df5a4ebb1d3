// Package undelete lists, restores and purges the deleted topics that kvorum brokers retain, and predicts whether a deletion by package topics can be
// undone.
package undelete
