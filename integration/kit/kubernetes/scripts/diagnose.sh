#!/usr/bin/env bash
# Prints the cluster's objects, its latest events, and the end of each container's log. Run it in `cluster shell`.
kubectl() { command kubectl --request-timeout 10s "$@"; }

kubectl get nodes
kubectl get pods,statefulsets,jobs,poddisruptionbudgets,persistentvolumeclaims,services --all-namespaces -o wide | cut -c 1-200
kubectl events --all-namespaces | grep -vE ' (Pulled|Created|Started) ' | tail -n 60 | cut -c 1-500

# The files are readable even if the node is powered off, and include the previous run of a container that has restarted.
for file in "$HOME"/../node?/var/log/pods/*/*/*.log; do
  [[ $file == */kube-system_* || ! -s $file ]] || { echo "--- ${file#"$HOME"/../}"; tail -n 40 "$file" | cut -d ' ' -f 4- | cut -c 1-400; }
done
