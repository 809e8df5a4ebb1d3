// Package helm installs the chart in deploy/helm with Helm, on a Kubernetes control plane that consists of the real etcd, API server, controller manager
// and scheduler. The tests stand in for the parts that need a container engine or a cloud: they run each pod as local processes, forward the traffic of
// services, and assign load balancer addresses.
package helm
