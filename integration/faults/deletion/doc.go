// Package deletion tests on the reference cluster that one outdated or damaged node neither removes records from the other replicas nor brings deleted
// records back.
package deletion
