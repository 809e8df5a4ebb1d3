// Package kubernetes runs a complete Kubernetes cluster for a test: a control plane, and three nodes with the kubelet, containerd, kube-proxy, CoreDNS and
// local volumes. The nodes are node1, node2 and node3, in the zones a, b and c.
//
// The cluster runs in private namespaces and has no route out. The namespace of the control plane, the hub, also stands for the world outside Kubernetes:
// a test's command lines and its Load run there. scripts/cluster starts the cluster, and also works without a test.
//
// The cluster sees the machine's sysctls read-only. A separate process removes its processes, cgroups and files when the test ends, also if the test is
// killed. Command lines reach only node ports and load balancers, whose addresses and names a script assigns.
//
// The image has the binary that the other suites run, with the C library and without the license files. For a static binary as in a release, build with
// CGO_ENABLED=0 and set KVORUM_BINARY.
//
// A test can cut a node's power, and drop a pod's traffic on a port. The page cache survives that power loss, so only integration/faults covers writes that
// were not fsynced. The Load writes numbered records with acks=all, idempotence and unlimited retries, and fails the test if an acknowledged record is lost,
// duplicated or out of order.
package kubernetes
