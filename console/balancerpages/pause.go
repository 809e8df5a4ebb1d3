package balancerpages

import (
	"context"

	"kvorum/admin/balancing"
	"kvorum/console/markup"
	"kvorum/console/web"
	"kvorum/protocol/balancer"
)

// pauseButton renders the form that pauses or resumes the balancer. There is nothing to pause unless the balancer runs its plans.
func pauseButton(v *web.Request, s *balancer.Status) markup.Part {
	switch {
	case s.State == balancer.StatePaused:
		return v.ActionForm(resumePath, "Resume")
	case balancing.Executes(s):
		return v.ActionForm(pausePath, "Pause")
	}
	return nil
}

func planPause(v *web.Request) (*web.Plan, error) {
	return planChange(v, balancer.Change{Action: balancer.Pause, Reason: v.Posted("reason")}, web.Step{Before: new("running"), After: new("paused")},
		&web.Plan{Title: "Pause the balancer", Button: "Pause", Note: "Moves in progress continue. No other moves start, even for a decommission."})
}

func planResume(v *web.Request) (*web.Plan, error) {
	return planChange(v, balancer.Change{Action: balancer.Resume}, web.Step{Before: new("paused"), After: new("running")},
		&web.Plan{Title: "Resume the balancer", Button: "Resume"})
}

// planChange has the controller validate a change, and completes p with the step unless the change has no effect.
func planChange(v *web.Request, change balancer.Change, step web.Step, p *web.Plan) (*web.Plan, error) {
	client, preview := balancing.New(v.Cluster), change
	preview.ValidateOnly = true
	result, err := client.Alter(v.Ctx, preview)
	if err != nil {
		return nil, classify(err)
	}
	p.Steps, p.Warnings, p.Then = []web.Step{}, result.Warnings, pagePath
	if step.What = "balancer"; result.Changed {
		p.Steps = append(p.Steps, step)
	}
	p.Do = func(ctx context.Context) error {
		_, err := client.Alter(ctx, change)
		return err
	}
	return p, nil
}
