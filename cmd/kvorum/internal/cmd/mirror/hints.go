package mirror

import (
	"errors"
	"fmt"

	"kvorum/admin/mirrors"
	"kvorum/admin/mirrors/cutover"
	"kvorum/cmd/kvorum/internal/exit"
)

// explain adds the command or the flag that resolves an error of package mirrors. It also selects the exit status for a promotion that is not ready.
func explain(name string, err error) error {
	hint := ""
	notReady, blocked := errors.AsType[*cutover.NotReadyError](err)
	switch {
	case blocked && !errors.Is(err, cutover.ErrStandbyReadOnly): // That error has its own remedy.
		hint = blockerHint(name, notReady.Blockers[0])
	case errors.Is(err, mirrors.ErrNotFound):
		hint = "`kvorum mirror list` shows the mirrors, and `kvorum mirror status MIRROR` shows their topics"
	case errors.Is(err, cutover.ErrNameInUse):
		hint = "choose another name with --reverse-name"
	case errors.Is(err, cutover.ErrReadDenied):
		hint = "grant it to this command's principals, or use --recopy-unreadable to copy such partitions again"
	case errors.Is(err, cutover.ErrPrimaryUnreadable):
		hint = "check --reverse-config and --reverse-source"
	}
	if hint != "" {
		err = fmt.Errorf("%w; %s", err, hint)
	}
	if blocked {
		return exit.UnhealthyError(err.Error())
	}
	return err
}

// blockerHint returns the command or the flag that resolves a blocker, or an empty string.
func blockerHint(name string, b cutover.Blocker) string {
	switch b.Kind {
	case cutover.BlockedByPause:
		return fmt.Sprintf("run `kvorum mirror resume %s`", name)
	case cutover.BlockedByStop, cutover.BlockedBySuspicion:
		return fmt.Sprintf("`kvorum mirror status %s` shows the remedy", name)
	case cutover.BlockedByDeletion:
		return fmt.Sprintf("run `kvorum mirror failover %s --topics %s`", name, b.Subject)
	case cutover.BlockedByMissingTopic:
		return fmt.Sprintf("resolve the finding, or run `kvorum mirror update %s --exclude-topics PATTERN`", name)
	case cutover.BlockedByGroupOffsets:
		return "if this lasts without lag, reset the group's offsets at the source"
	case cutover.BlockedByGroup, cutover.BlockedByMissingGroups:
		return "--allow-active-groups accepts this"
	}
	return ""
}
