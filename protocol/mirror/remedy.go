package mirror

import "fmt"

// Remedy returns what an operator can do about a partition that is stopped, failing, sealing, or in a state that this release does not know. The result is a
// sentence without a final period. The commands and the console both show it.
func (s State) Remedy(mirror, topic string) string {
	selection := fmt.Sprintf("%s --topics %s", mirror, topic)
	switch s {
	case StateDiverged:
		return "run `kvorum mirror resume " + selection + " --truncate` to set aside the records that the source does not have, or fail the topic over to " +
			"retain them"
	case StateSuspect:
		return "the replicas normally repair themselves once they have caught up; if the state persists, run `kvorum mirror verify " + selection +
			" --source-config FILE`, and then `kvorum mirror resume " + selection + "` with --recopy if the keys differ, or with --accept-keys if they do not"
	case StateGap:
		return "run `kvorum mirror resume " + selection + " --accept-gap` to continue without the records that the source has deleted"
	case StateSourceRecreated:
		return "run `kvorum mirror failover " + selection + "` to retain the old records, and delete the topic here to mirror the new topic"
	case StateInvalidBatch:
		return "repair the batch or delete the records up to it at the source, and then run `kvorum mirror resume " + selection + "`"
	case StateSealing:
		return "sealing completes on its own; if it does not, check with `kvorum cluster health` that a controller is active and the partition has " +
			"enough in-sync replicas"
	case StateRetrying:
		return "the leader retries automatically; check the source, or replace the credentials with `kvorum mirror update " + mirror +
			" --source-config FILE`; if the source is lost, run `kvorum mirror failover " + mirror + "`"
	}
	return "check with `kvorum cluster health` that the partition has a leader that responds"
}

// DeletedRemedy is like State.Remedy, for a topic that the source has deleted.
func DeletedRemedy(mirror, topic string) string {
	return fmt.Sprintf("the source has deleted the topic; run `kvorum mirror failover %s --topics %s`, and then retain or delete it", mirror, topic)
}
