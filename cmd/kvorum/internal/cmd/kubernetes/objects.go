package kubernetes

import (
	"slices"
	"strconv"
	"time"

	"kvorum/cmd/kvorum/internal/cli"
)

// These types hold the fields that the commands use from the Kubernetes objects.
type (
	objectMeta struct {
		Name, UID, ResourceVersion string
		Generation                 int64
		Labels, Annotations        map[string]string
		OwnerReferences            []struct{ Kind, Name string }
		// DeletionTimestamp is the end of the grace period, or zero if the object is not being deleted.
		DeletionTimestamp          time.Time
		DeletionGracePeriodSeconds int64
	}
	configMap struct {
		Metadata objectMeta
		Data     map[string]string
	}
	kubeNode struct {
		Metadata objectMeta
		Status   struct {
			Addresses []struct{ Type, Address string }
		}
	}
	service struct {
		Spec struct {
			Type  string
			Ports []struct{ Port, NodePort uint16 }
		}
		Status struct {
			LoadBalancer struct {
				Ingress []struct{ IP, Hostname string }
			}
		}
	}
	statefulSet struct {
		Metadata objectMeta
		Spec     struct {
			Replicas int32
			Ordinals struct{ Start int32 }
			Selector struct{ MatchLabels map[string]string }
		}
		Status struct {
			ObservedGeneration             int64
			UpdateRevision                 string
			UpdatedReplicas, ReadyReplicas int32
		}
	}
	pod struct {
		Metadata objectMeta
		Status   struct {
			PodIP             string
			ContainerStatuses []containerStatus
			Conditions        []podCondition
		}
	}
	containerStatus struct {
		Name  string
		State struct{ Running *struct{} }
	}
	podCondition struct{ Type, Status string }
)

func (m *objectMeta) deleted() bool { return !m.DeletionTimestamp.IsZero() }

func (p *pod) ready() bool {
	return slices.Contains(p.Status.Conditions, podCondition{"Ready", "True"})
}

// running reports whether the node's container runs.
func (p *pod) running() bool {
	return slices.ContainsFunc(p.Status.ContainerStatuses, func(c containerStatus) bool { return c.Name == "kvorum" && c.State.Running != nil })
}

// nodeID returns the ID of the node in a StatefulSet's pod, which is the pod's ordinal.
func nodeID(podName string) (int32, error) {
	_, suffix, _ := cli.CutLast(podName, "-")
	ordinal, err := strconv.ParseInt(suffix, 10, 32)
	return int32(ordinal), err
}
