package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"kvorum/internal/bounded/jsondoc"
)

// enabledKey is the key of a stop list's ConfigMap that the chart sets. All other keys are the names of pods.
const enabledKey = "enabled"

// stopList is the ConfigMap in which terminating pods record whether they may stop. An update fails if the list has changed since it was read, so two pods
// can never both stop on the assumption that the other keeps running.
type stopList struct {
	name, version string
	enabled       bool
	entries       map[string]stopEntry // by pod name; only for pods that still exist
	obsolete      []string             // the names of the other entries
}

// stopEntry is the state of one terminating pod.
type stopEntry struct {
	UID      string  `json:"uid"`
	Node     int32   `json:"node"`
	Stops    bool    `json:"stops"`
	Reason   string  `json:"reason,omitempty"`
	WaitsFor []int32 `json:"waits_for,omitempty"`
}

func (a *api) stopList(ctx context.Context, name string) (*stopList, error) {
	object, err := a.configMap(ctx, name)
	if err != nil {
		return nil, err
	}
	l := &stopList{name: name, version: object.Metadata.ResourceVersion, enabled: object.Data[enabledKey] != "false", entries: map[string]stopEntry{}}
	delete(object.Data, enabledKey)
	for podName, text := range object.Data {
		p, err := a.pod(ctx, podName)
		if err != nil && !errors.Is(err, errNotFound) {
			return nil, err
		}
		var e stopEntry
		if err == nil && jsondoc.Decode([]byte(text), &e) == nil && e.UID == p.Metadata.UID {
			l.entries[podName] = e
		} else {
			l.obsolete = append(l.obsolete, podName)
		}
	}
	return l, nil
}

// stopping returns the nodes that have been allowed to stop.
func (l *stopList) stopping() (ids []int32) {
	for _, e := range l.entries {
		if e.Stops {
			ids = append(ids, e.Node)
		}
	}
	return ids
}

// record stores the entry of a pod and removes the obsolete entries. It returns errConflict if the list has changed since it was read.
func (a *api) record(ctx context.Context, l *stopList, podName string, e stopEntry) error {
	text, err := json.Marshal(e)
	if err != nil {
		return err
	}
	data := map[string]*string{}
	for _, name := range l.obsolete {
		data[name] = nil
	}
	data[podName] = new(string(text))
	patch := struct {
		Metadata map[string]string  `json:"metadata"`
		Data     map[string]*string `json:"data"`
	}{map[string]string{"resourceVersion": l.version}, data}
	path := "/api/v1/namespaces/%/configmaps/" + url.PathEscape(l.name)
	if err := a.do(ctx, request{http.MethodPatch, path, "application/merge-patch+json", patch}, &struct{}{}); err != nil {
		return fmt.Errorf("update ConfigMap %s: %w", l.name, err)
	}
	return nil
}
