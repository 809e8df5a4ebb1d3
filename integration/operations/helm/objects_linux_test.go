package helm

import "io/fs"

// The types in this file hold the fields of Kubernetes objects that the tests use.

type metadata struct {
	Name, UID, DeletionTimestamp string
	Labels, Annotations          map[string]string
}

type podObject struct {
	Metadata metadata
	Spec     struct {
		NodeName, Subdomain, RestartPolicy, ServiceAccountName string
		SecurityContext                                        struct{ RunAsUser, RunAsGroup, FSGroup int }
		InitContainers, Containers                             []container
		Volumes                                                []volume
	}
}

type container struct {
	Name string
	Args []string
	Env  []struct {
		Name, Value string
		ValueFrom   struct {
			FieldRef                      *fieldRef
			ConfigMapKeyRef, SecretKeyRef *struct{ Name, Key string }
		}
	}
	Ports []struct {
		Name          string
		ContainerPort int
	}
	VolumeMounts []struct {
		Name, MountPath string
		ReadOnly        bool
	}
	StartupProbe, LivenessProbe, ReadinessProbe action
	Lifecycle                                   struct{ PreStop action }
}

type fieldRef struct{ FieldPath string }

type action struct {
	Exec    struct{ Command []string }
	HTTPGet struct{ Path, Port string }
}

type volume struct {
	Name string
	source
	PersistentVolumeClaim *struct{ ClaimName string }
	Projected             struct {
		Sources     []source
		DefaultMode fs.FileMode
	}
}

// source provides files to a volume.
type source struct {
	ConfigMap, Secret, DownwardAPI *selection
	ServiceAccountToken            *struct{ Path string }
}

type selection struct {
	Name, SecretName string
	Optional         bool
	DefaultMode      fs.FileMode
	Items            []struct {
		Key, Path string
		FieldRef  fieldRef
	}
}

type serviceObject struct {
	Metadata metadata
	Spec     struct {
		Type, ClusterIP, ExternalTrafficPolicy string
		Selector                               map[string]string
		Ports                                  []struct {
			Port, NodePort int
			TargetPort     string
		}
	}
	Status struct {
		LoadBalancer struct{ Ingress []struct{ IP string } }
	}
}

type ingressObject struct {
	Spec struct {
		Rules []struct {
			Host string
			HTTP struct {
				Paths []struct {
					Backend struct {
						Service struct {
							Name string
							Port struct{ Number int }
						}
					}
				}
			}
		}
	}
}

// state is a snapshot of the namespace.
type state struct {
	pods      struct{ Items []podObject }
	services  struct{ Items []serviceObject }
	ingresses struct{ Items []ingressObject }
}

// port returns the number of the pod's named port, or 0.
func (p *podObject) port(name string) int {
	for _, port := range p.Spec.Containers[0].Ports {
		if port.Name == name {
			return port.ContainerPort
		}
	}
	return 0
}

// field resolves a path of the downward API.
func (p *podObject) field(ref fieldRef) string {
	fields := map[string]string{"metadata.name": p.Metadata.Name, "metadata.namespace": namespace, "spec.nodeName": p.Spec.NodeName}
	for key, value := range p.Metadata.Annotations {
		fields["metadata.annotations['"+key+"']"] = value
	}
	return fields[ref.FieldPath]
}

// selects reports whether the service selects the pod.
func (s *serviceObject) selects(p *podObject) bool {
	for key, value := range s.Spec.Selector {
		if p.Metadata.Labels[key] != value {
			return false
		}
	}
	return true
}
