// Package kubernetes runs a complete Kubernetes cluster for a test: a control plane, and three nodes with the kubelet, containerd, kube-proxy, CoreDNS and
// local volumes. The nodes are node1, node2 and node3, in the zones a, b and c.
//
// The cluster runs in private namespaces and has no route out. The namespace of the control plane, the hub, also stands for the world outside Kubernetes:
// a test's command lines and its Load run there. scripts/cluster starts the cluster, and also works without a test.
package kubernetes
