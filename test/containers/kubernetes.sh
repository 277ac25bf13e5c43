# shellcheck shell=bash disable=SC2154 # lab.sh sets the variables lab and self
# The lab's Kubernetes. lab.sh sources this file, and runs its functions in the box hub.
#
# The hub has the control plane and DNS, and routes between the machines. The machine mN has the address 10.77.N.2, pods in
# 10.244.N.0/24, and eight local volumes. Kubernetes checks no permissions here, and nothing enforces the size of a volume.

hub=10.77.0.1

# The zeros keep kube-proxy from changing settings that the whole machine shares.
kube_proxy=(kube-proxy --kubeconfig "$KUBECONFIG" --cluster-cidr 10.244.0.0/16 --oom-score-adj 0 --conntrack-max-per-core 0
  --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0)

make_network() {
  local network
  ip link add hub type bridge
  ip address add $hub/32 dev hub
  ip link set hub up
  # Packets for a machine that is off vanish at this bridge, as do those for an address that no Service has.
  for network in 10.77 10.96 10.244; do ip route add $network.0.0/16 dev hub; done
}

make_credentials() {
  local token
  token=$(openssl rand -hex 16)
  echo "$token,admin,admin,system:masters" >"$lab/tokens"
  openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=lab -addext "subjectAltName=IP:$hub,IP:10.96.0.1" \
    -keyout "$lab/api.key" -out "$lab/api.pem" 2>/dev/null
  cat >"$KUBECONFIG" <<END
apiVersion: v1
kind: Config
clusters: [{name: lab, cluster: {server: "https://$hub:6443", certificate-authority: "$lab/api.pem"}}]
users: [{name: lab, user: {token: "$token"}}]
contexts: [{name: lab, context: {cluster: lab, user: lab}}]
current-context: lab
END
}

# Answers live for 30 s, which is the longest that common installations allow. The template stands in for the outside DNS.
start_dns() {
  cat >"$lab/Corefile" <<END
.:53 {
  bind $hub
  errors
  kubernetes cluster.local in-addr.arpa {
    kubeconfig $KUBECONFIG lab
    ttl 30
  }
  cache 30
  template ANY ANY . {
    match ^[^.]*\\.([^.]*\\.)?\$
    rcode NXDOMAIN
    fallthrough
  }
}
END
  daemon coredns -conf "$lab/Corefile"
}

# Nothing can be pulled, so BusyBox stands in for the image that holds a pod's namespaces.
make_pause_image() {
  tar -C "$(dirname "$(command -v busybox)")" -chf - busybox |
    docker import --change 'ENTRYPOINT ["/busybox", "sleep", "2147483647"]' - localhost/pause:1 >/dev/null
  _load localhost/pause:1
}

start_control_plane() {
  local controller=(--kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0)
  daemon etcd --data-dir /run/etcd --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379
  daemon kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address $hub --service-cluster-ip-range 10.96.0.0/16 \
    --tls-cert-file "$lab/api.pem" --tls-private-key-file "$lab/api.key" --token-auth-file "$lab/tokens" \
    --service-account-issuer lab --service-account-key-file "$lab/api.key" --service-account-signing-key-file "$lab/api.key" \
    --kubelet-preferred-address-types InternalIP --feature-gates "${FEATURE_GATES:-}"
  await 'the API server' kubectl get --raw /readyz
  daemon kube-controller-manager "${controller[@]}" --service-account-private-key-file "$lab/api.key" --root-ca-file "$lab/api.pem" \
    --flex-volume-plugin-dir /run/flex --feature-gates "${FEATURE_GATES:-}"
  daemon kube-scheduler "${controller[@]}"
  daemon "${kube_proxy[@]}" --bind-address $hub
  start_dns
  kubectl apply -f - >/dev/null <<END
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: local, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
allowVolumeExpansion: true
END
}

# _kubernetes MACHINES
_kubernetes() {
  local n job jobs=()
  make_network
  make_credentials
  make_pause_image
  start_control_plane
  for n in $(seq "$1"); do
    _start "$n" &
    jobs+=($!)
  done
  for job in "${jobs[@]}"; do wait "$job"; done
  await 'the default service account' kubectl get serviceaccount default
  # The hub is no node of Kubernetes. Its kube-proxy looks for such a node for a while, and routes no Service meanwhile.
  await 'the routes to Services' kubectl --server https://10.96.0.1 --request-timeout 2s get --raw /readyz
}

# connect_machine N
connect_machine() {
  ip link add "m$1" type veth peer name eth0 netns "$(<"$lab/m$1.pid")"
  ip address add "10.77.$1.1/24" dev "m$1"
  ip link set "m$1" up
  enter "m$1" ip address add "10.77.$1.2/24" dev eth0
  enter "m$1" ip link set eth0 up
  enter "m$1" ip route add default via "10.77.$1.1"
  ip route add "10.244.$1.0/24" via "10.77.$1.2"
}

# configure_machine N
configure_machine() {
  local dir=$lab/m$1
  mkdir -p "$dir/cni"
  cat >"$dir/cni/lab.conflist" <<END
{"cniVersion": "0.4.0", "name": "lab", "plugins": [{"type": "ptp",
  "ipam": {"type": "host-local", "subnet": "10.244.$1.0/24", "routes": [{"dst": "0.0.0.0/0"}]}}]}
END
  cat >"$dir/containerd.toml" <<END
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:1"
restrict_oom_score_adj = true
disable_apparmor = true
cni = {bin_dir = "/usr/lib/cni", conf_dir = "$dir/cni"}
END
  cat >"$dir/kubelet.yaml" <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
clusterDNS: [$hub]
clusterDomain: cluster.local
resolvConf: ""
failSwapOn: false
oomScoreAdj: 0
evictionHard: {memory.available: 100Mi}
imageGCHighThresholdPercent: 100
volumePluginDir: /run/flex
END
}

# local_volumes MACHINE makes the machine's volumes, and prints their manifests.
local_volumes() {
  local v
  for v in {1..8}; do
    mkdir -p "$lab/$1/volumes/$v"
    cat <<END
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: $1-$v}
spec:
  storageClassName: local
  capacity: {storage: 100Gi}
  accessModes: [ReadWriteOnce]
  local: {path: "$lab/$1/volumes/$v"}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [$1]}]}]}}
END
  done
}

# _start N
_start() {
  local machine=m$1 file
  configure_machine "$1"
  boot "$machine"
  connect_machine "$1"
  daemon_on "$machine" containerd --config "$lab/$machine/containerd.toml"
  await "containerd on $machine" enter "$machine" ctr version
  for file in "$lab"/images/*.tar; do import_image "$machine" "$file"; done
  daemon_on "$machine" kubelet --config "$lab/$machine/kubelet.yaml" --kubeconfig "$KUBECONFIG" --node-ip "10.77.$1.2"
  daemon_on "$machine" "${kube_proxy[@]}" --bind-address "10.77.$1.2"
  local_volumes "$machine" | kubectl apply -f - >/dev/null
  await "the machine $machine" kubectl wait --for=condition=Ready "node/$machine"
}

# _stop N cuts the network first, so that no peer hears that its connections end.
_stop() {
  ip link delete "m$1"
  halt "m$1"
}

# import_image MACHINE FILE
import_image() { enter "$1" ctr --namespace k8s.io images import "$2" >/dev/null; }

# _load IMAGE
_load() {
  local file=$lab/images/${1//[\/:]/_}.tar running
  docker save --output "$file" "$1"
  for running in "$lab"/m*.pid; do
    [ ! -e "$running" ] || import_image "$(basename "$running" .pid)" "$file"
  done
}
