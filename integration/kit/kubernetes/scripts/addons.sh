# The services that a cloud provider adds to Kubernetes: volumes, DNS and load balancers. hub.sh sources this file.
# shellcheck shell=bash

# pack NAME CONFIG turns the directory images/NAME into an archive of the image localhost/NAME:1.
pack() (
  cd "$D/images"
  tar -C "$1" --numeric-owner -cf layer.tar .
  echo "{\"architecture\": \"$(dpkg --print-architecture)\", \"os\": \"linux\", \"config\": $2,
    \"rootfs\": {\"type\": \"layers\", \"diff_ids\": [\"sha256:$(openssl sha256 -r layer.tar | cut -c 1-64)\"]}}" > config.json
  echo "[{\"Config\": \"config.json\", \"RepoTags\": [\"localhost/$1:1\"], \"Layers\": [\"layer.tar\"]}]" > manifest.json
  tar --remove-files -cf "addon-$1.tar" manifest.json config.json layer.tar
  rm -r "$1"
)

# add_program NAME copies a program and its shared libraries to the directory images/NAME.
add_program() {
  local program library
  program=$(command -v "$1")
  install -D "$program" "$D/images/$1/bin/$1"
  for library in $(ldd "$program" 2> /dev/null | grep -o '/[^ ]*' || true); do install -D "$library" "$D/images/$1$library"; done
}

# The busybox image is also the pause image.
addon_images() {
  local name
  add_program busybox
  for name in $(busybox --list); do [[ $name == busybox ]] || ln -s busybox "$D/images/busybox/bin/$name"; done
  pack busybox '{"User": "65535:65535", "Env": ["PATH=/bin"], "Cmd": ["sleep", "2147483647"]}'
  add_program coredns
  pack coredns '{"Entrypoint": ["/bin/coredns"]}'
}

# storage prints the default StorageClass and its local volumes. A volume is not reused after its claim is deleted.
storage() {
  local n volume
  cat << EOF
---
{apiVersion: storage.k8s.io/v1, kind: StorageClass, provisioner: kubernetes.io/no-provisioner, volumeBindingMode: WaitForFirstConsumer,
 metadata: {name: local, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}}
EOF
  for n in $NODES; do
    for volume in {1..16}; do
      install -d -m 700 "$D/node$n/var/volumes/$volume/lost+found" # as on a new ext4 volume
      cat << EOF
---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: node$n-$volume}, spec: {storageClassName: local, capacity: {storage: 100Gi},
 accessModes: [ReadWriteOnce], local: {path: /var/volumes/$volume},
 nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [node$n]}]}]}}}}
EOF
    done
  done
}

# cluster_dns prints the pods' DNS service. The name of a restarted pod has a stale address for up to DNS_TTL seconds.
cluster_dns() {
  cat << EOF
---
{apiVersion: v1, kind: ServiceAccount, metadata: {name: coredns, namespace: kube-system}}
---
{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, metadata: {name: coredns},
 rules: [{apiGroups: ["", discovery.k8s.io], resources: [services, pods, namespaces, endpoints, endpointslices], verbs: [list, watch]}]}
---
{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRoleBinding, metadata: {name: coredns},
 roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: coredns}, subjects: [{kind: ServiceAccount, name: coredns, namespace: kube-system}]}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: coredns, namespace: kube-system}
data:
  Corefile: |
    cluster.local:53 {
      errors
      ready
      kubernetes cluster.local {
        ttl $DNS_TTL
      }
      cache $DNS_TTL
    }
    .:53 {
      template ANY ANY {
        rcode NXDOMAIN
      }
    }
---
{apiVersion: v1, kind: Service, metadata: {name: kube-dns, namespace: kube-system},
 spec: {clusterIP: $SERVICES.10, selector: {app: coredns}, ports: [{name: udp, port: 53, protocol: UDP}, {name: tcp, port: 53}]}}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: coredns, namespace: kube-system}
spec:
  selector: {matchLabels: {app: coredns}}
  template:
    metadata: {labels: {app: coredns}}
    spec:
      serviceAccountName: coredns
      dnsPolicy: Default
      containers:
        - name: coredns
          image: localhost/coredns:1
          args: [-conf, /conf/Corefile]
          volumeMounts: [{name: conf, mountPath: /conf}]
          resources: {requests: {cpu: 100m}}
          readinessProbe: {httpGet: {path: /ready, port: 8181}, periodSeconds: 2, timeoutSeconds: 10, failureThreshold: 30}
      volumes: [{name: conf, configMap: {name: coredns}}]
EOF
}

# application_dns serves the cluster's names to the applications in the hub, so that they do not depend on any node.
application_dns() {
  cat > "$D/Corefile" << EOF
cluster.local:53 {
  bind $NET.2
  kubernetes cluster.local {
    kubeconfig $D/pki/admin.conf
  }
}
EOF
  coredns -conf "$D/Corefile"
}

# load_balancers stands in for a cloud controller and ExternalDNS. It only assigns addresses and names. kube-proxy forwards the traffic.
load_balancers() {
  local event namespace name type ip host hosts
  local fields='{.type} {.object.metadata.namespace} {.object.metadata.name} {.object.spec.type} {.object.spec.clusterIP}'
  fields+=' {.object.metadata.annotations.external-dns\.alpha\.kubernetes\.io/hostname}{"\n"}'
  while sleep 1; do # The API server ends a watch after some time.
    while read -r event namespace name type ip host; do
      [[ $event != DELETED && $type == LoadBalancer ]] || continue
      ip=$BALANCERS.${ip##*.}
      if [[ -n $host ]] && ! grep -qxF "$ip $host" /etc/hosts; then
        hosts=$(awk -v host="$host" '$2 != host' /etc/hosts)
        printf '%s\n' "$hosts" "$ip $host" > /etc/hosts
      fi
      kubectl -n "$namespace" patch service "$name" --subresource status -p "{\"status\": {\"loadBalancer\": {\"ingress\": [{\"ip\": \"$ip\"}]}}}" || true
    done < <(kubectl get services --all-namespaces --watch --output-watch-events -o jsonpath="$fields")
  done
}
