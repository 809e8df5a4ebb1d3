package safestop

import (
	"slices"
	"time"
)

// ImpairedWait is how long a pod must be impaired before a rollout replaces it out of turn. It covers an election.
const ImpairedWait = 15 * time.Second

// Pod is a broker or controller pod during a rollout.
type Pod struct {
	Name, UID string
	// Updated reports whether the pod has the latest revision of its StatefulSet.
	Updated, Ready, Terminating bool
	// Impaired reports whether the pod is not ready, has a controller without a quorum, or keeps another pod from stopping.
	Impaired bool
	// Down is true if the node is known to serve neither as a broker nor as a controller, and Serving if it is known to serve.
	Down, Serving bool
	// Guarded reports whether the pod waits until its stop is safe.
	Guarded bool
}

// Rollout finds the pods that a change must reach first. A StatefulSet replaces its pods in a fixed order, so a change that repairs one pod would otherwise
// wait behind a healthy pod, which in turn waits for the repair.
type Rollout struct {
	began         time.Time
	impairedSince map[string]time.Time // by UID
	// serving is the UID of the last serving pod that was deleted. A deletion cannot be undone, so such pods are deleted one at a time.
	serving string
}

// Observe takes the current state of all pods, and returns the pods to delete now.
func (r *Rollout) Observe(now time.Time, pods []Pod) (replace []Pod) {
	if r.began.IsZero() {
		r.began = now
	}
	// A revision whose pods are not ready may be faulty. It must not reach a pod that worked before the rollout, and that would recover by itself.
	suspect := slices.ContainsFunc(pods, func(p Pod) bool { return p.Updated && !p.Ready })
	occupied := slices.ContainsFunc(pods, func(p Pod) bool { return p.UID == r.serving && p.Terminating })
	impairedSince := map[string]time.Time{}
	for _, p := range pods {
		if p.Updated || p.Terminating || !p.Impaired {
			continue
		}
		since, known := r.impairedSince[p.UID]
		if !known {
			since = now
		}
		impairedSince[p.UID] = since
		if now.Sub(since) < ImpairedWait || suspect && !since.Equal(r.began) || !p.Down && !p.Guarded || p.Serving && occupied {
			continue
		}
		if replace = append(replace, p); p.Serving {
			r.serving, occupied = p.UID, true
		}
	}
	r.impairedSince = impairedSince
	return replace
}
