#!/usr/bin/env bash
# hub.sh DIR is process 1 of the cluster. It runs the control plane and the network that joins the nodes, until its standard input ends.
set -euo pipefail
# shellcheck source=integration/kit/kubernetes/scripts/lib.sh
source "$(dirname "$0")/lib.sh"
# shellcheck source=integration/kit/kubernetes/scripts/addons.sh
source "$SCRIPTS/addons.sh"
D=${1:-}
inside_cluster

# kubeconfig FILE USER GROUP creates a user.
kubeconfig() {
  local token
  token=$(openssl rand -hex 16)
  echo "$token,$2,$2,\"$3\"" >> "$D/pki/tokens.csv"
  cat > "$D/pki/$1.conf" << EOF
{apiVersion: v1, kind: Config, current-context: test, contexts: [{name: test, context: {cluster: test, user: test}}],
 clusters: [{name: test, cluster: {server: "https://$NET.1:6443", certificate-authority: "$D/pki/ca.crt"}}], users: [{name: test, user: {token: "$token"}}]}
EOF
}

credentials() {
  local n key=(-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 30)
  cd "$D/pki"
  openssl req -x509 "${key[@]}" -subj /CN=test-ca -keyout ca.key -out ca.crt
  openssl req -x509 "${key[@]}" -subj /CN=apiserver -CA ca.crt -CAkey ca.key -keyout api.key -out api.crt -addext basicConstraints=CA:FALSE \
    -addext "subjectAltName=IP:$NET.1,IP:$SERVICES.1,DNS:kubernetes.default.svc"
  openssl ecparam -name prime256v1 -genkey -noout -out accounts.key
  kubeconfig admin admin system:masters
  for n in $NODES; do kubeconfig "node$n" "system:node:node$n" system:nodes; done
  install -D -m 600 admin.conf "$HOME/.kube/config"
}

# The hub is outside Kubernetes, so it reaches only node ports and load balancers. Connections from the applications' address also reach pods and cluster IPs.
network() {
  local n
  hostname hub
  echo 'nameserver 127.0.0.1' > "$D/resolv.conf"
  echo '127.0.0.1 localhost' > "$D/hosts"
  mount --bind "$D/resolv.conf" /etc/resolv.conf
  mount --bind "$D/hosts" /etc/hosts
  ip link set lo up
  ip link add lan address 02:00:00:00:00:ff type bridge
  ip address add "$NET.1/24" dev lan
  ip address add "$NET.2/24" dev lan
  ip link set lan up
  ip rule add from "$NET.2" table 100
  for n in $NODES; do ip route add "$PODS.$n.0/24" via "$NET.1$n" table 100; done
  route_services 1
}

control_plane() {
  local common=(--kubeconfig "$D/pki/admin.conf" --leader-elect=false --secure-port 0)
  etcd --data-dir "$D/etcd" --unsafe-no-fsync --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379 \
    --listen-peer-urls http://127.0.0.1:2380 --log-level error > "$D/log/etcd" 2>&1 &
  kube-apiserver --etcd-servers http://127.0.0.1:2379 --bind-address "$NET.1" --advertise-address "$NET.1" --service-cluster-ip-range "$SERVICES.0/24" \
    --tls-cert-file "$D/pki/api.crt" --tls-private-key-file "$D/pki/api.key" --token-auth-file "$D/pki/tokens.csv" --authorization-mode Node,RBAC \
    --service-account-key-file "$D/pki/accounts.key" --service-account-signing-key-file "$D/pki/accounts.key" \
    --service-account-issuer https://kubernetes.default.svc --kubelet-preferred-address-types InternalIP > "$D/log/apiserver" 2>&1 &
  await 400 "the API server" kubectl get --raw /readyz
  kube-controller-manager "${common[@]}" --root-ca-file "$D/pki/ca.crt" --service-account-private-key-file "$D/pki/accounts.key" \
    --flex-volume-plugin-dir "$D/flex" > "$D/log/controller-manager" 2>&1 &
  kube-scheduler "${common[@]}" > "$D/log/scheduler" 2>&1 &
}

start() {
  local n
  trap '[[ -e $D/ready ]] || kill -USR1 1' EXIT
  credentials 2> "$D/log/openssl"
  network
  control_plane
  for n in $NODES; do "$SCRIPTS/node.sh" "$D" power-on "$n"; done
  addon_images
  for n in $NODES; do await 600 "node$n" kubectl get node "node$n"; done
  "$SCRIPTS/node.sh" "$D" import "$D"/images/addon-*.tar
  { storage; cluster_dns; } | kubectl apply --server-side -f - > /dev/null
  application_dns > "$D/log/application-dns" 2>&1 &
  load_balancers > "$D/log/load-balancers" 2>&1 &
  kubectl wait --for condition=Ready node --all --timeout 5m
  kubectl -n kube-system rollout status daemonset/coredns --timeout 5m
  touch "$D/ready"
}

private_kernel_views
# The directory can be on a file system that forbids programs, such as /dev/shm. This changes only the cluster's view of it.
mount --bind "$D" "$D"
mount -o remount,bind,exec "$D"
trap 'exit 2' USR1
exec 3<&0 < /dev/null
start 3<&- &
cat <&3 > /dev/null &
wait $!
