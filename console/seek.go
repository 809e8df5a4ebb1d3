package console

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"kvorum/admin/groups"
	"kvorum/admin/offsets"
	"kvorum/console/markup"
	"kvorum/console/web"
	"kvorum/console/widget"
	"kvorum/internal/bounded/jsondoc"
)

func showSeek(v *web.Request, g groups.Group) markup.Part {
	name := v.PathValue("group")
	var warning markup.Part
	if len(g.Members) > 0 {
		warning = widget.Warning(fmt.Sprintf("Active members: %d. Stop the consumers before you reset the offsets or delete the group.", len(g.Members)))
	}
	return markup.Parts{
		groupViews(v, name), warning,
		widget.Card("Reset offsets", widget.Notice("Sets the position at which the consumers continue."),
			v.ActionForm(markup.Path("groups", name, "seek"), "Preview reset", widget.Input("Reset to", "to", "", "start, end, @-1h, 1000, +10, -10"),
				widget.Input("Topics", "topics", "", "all consumed topics"))),
		widget.Card("Delete group", widget.Notice("Deletes the group and its committed offsets. The records are not affected."),
			v.DangerForm(markup.Path("groups", name, "delete"), "Delete this group")),
	}
}

// planSeek plans to reset a group's offsets, either to the position "to" for the given "topics", or to the explicit "offsets". The confirming request
// uses "offsets", so the previewed offsets are committed even if the end offsets have advanced since.
func planSeek(v *web.Request) (*web.Plan, error) {
	group := v.PathValue("group")
	var to groups.SeekTo
	var topics []string
	if text := v.Posted("offsets"); text != "" {
		if err := jsondoc.Decode([]byte(text), &to.Listed); err != nil || len(to.Listed) == 0 {
			return nil, web.BadRequest(fmt.Errorf("invalid offsets: expected {\"TOPIC\":{\"PARTITION\":OFFSET}}: %w", err))
		}
	} else {
		at, err := offsets.ParsePosition(strings.TrimSpace(v.Posted("to")), time.Now())
		if err != nil {
			return nil, web.BadRequest(err)
		}
		to.At = &at
		topics = strings.FieldsFunc(v.Posted("topics"), func(r rune) bool { return r == ',' || r == ' ' })
		if len(topics) == 0 {
			topics = nil
		}
	}
	seeks, err := groups.PlanReset(v.Ctx, v.Cluster, group, topics, to)
	if err != nil {
		return nil, err
	}
	p := &web.Plan{Title: "Reset offsets of group " + group, Button: "Reset offsets", Destructive: true, Then: markup.Path("groups", group),
		Back: markup.Path("groups", group, "seek")}
	listed := map[string]map[int32]int64{}
	for _, s := range seeks {
		if s.Old != s.New {
			p.Steps = append(p.Steps, web.Step{What: fmt.Sprintf("%s-%d", s.Topic, s.Partition), Before: offset(s.Old), After: offset(s.New)})
		}
		if listed[s.Topic] == nil {
			listed[s.Topic] = map[int32]int64{}
		}
		listed[s.Topic][s.Partition] = s.New
	}
	text, err := json.Marshal(listed)
	p.Fields = map[string]string{"offsets": string(text)}
	p.Do = func(ctx context.Context) error { return groups.ResetOffsets(ctx, v.Cluster, group, seeks) }
	return p, err
}

// offset formats a committed offset, or returns nil for -1 (none).
func offset(o int64) *string {
	if o < 0 {
		return nil
	}
	text := strconv.FormatInt(o, 10)
	return &text
}
