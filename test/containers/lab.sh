#!/usr/bin/env bash
# Makes a lab: a real Docker and a real Kubernetes on this machine, in namespaces that have no route out. The tests beside this file
# call it, as root.
#
#   lab.sh open MACHINES         prints the directory LAB of a new lab, and removes the lab when its standard input ends;
#                                Kubernetes gets that many machines, and with 0 the lab has only Docker
#   lab.sh hub LAB COMMAND…      runs a command where kubectl and the addresses of Services work
#   lab.sh docker LAB COMMAND…   runs a command on the machine that has the ports which Docker publishes
#   lab.sh load LAB IMAGE        copies an image from Docker to the machines of Kubernetes, which cannot pull
#   lab.sh start LAB N           adds the machine mN to Kubernetes, or turns it on again
#   lab.sh stop LAB N            cuts the machine's power; its disk stays
#
# The daemons' logs are in LAB/log. The variable FEATURE_GATES chooses features of Kubernetes. The function container_tests in
# .ci/steps.sh names the programs that the lab needs on the PATH.
# shellcheck source-path=SCRIPTDIR
set -euo pipefail
umask 022

self=$(realpath "$0")
verb=${1:-}
lab=${2:-}
[ "$verb" != open ] || lab=$(mktemp -d --tmpdir syllecta-lab-XXXXXX)
export PATH=$PATH:/usr/sbin:/sbin
export DOCKER_HOST=unix://$lab/docker.sock DOCKER_CONFIG=$lab/docker-client
export KUBECONFIG=$lab/kubeconfig KUBECACHEDIR=$lab/kubectl-cache

# shellcheck source=box.sh
. "${self%/*}/box.sh"
# shellcheck source=kubernetes.sh
. "${self%/*}/kubernetes.sh"

fail() {
  echo "lab.sh: $*" >&2
  exit 2
}

# await WHAT COMMAND… repeats a command until it succeeds, for at most three minutes.
await() {
  local end=$((SECONDS + 180))
  until "${@:2}" >/dev/null 2>&1; do
    if ((SECONDS >= end)); then
      tail -n 5 "$lab"/log/* >&2
      fail "gave up waiting for $1"
    fi
    sleep 0.5
  done
}

# in_hub FUNCTION ARGUMENT… calls a function of these scripts in the box hub, which holds all other boxes.
in_hub() { enter hub "$self" "$1" "$lab" "${@:2}"; }

_enter() { enter "$@"; }

_docker() {
  boot docker
  # The plugin for Kubernetes would write to the host's /etc/cni.
  printf 'version = 2\ndisabled_plugins = ["io.containerd.grpc.v1.cri"]\n' >"$lab/docker-containerd.toml"
  daemon_on docker containerd --config "$lab/docker-containerd.toml"
  await containerd enter docker test -S /run/containerd/containerd.sock
  daemon_on docker dockerd --host "$DOCKER_HOST" --containerd /run/containerd/containerd.sock --exec-opt native.cgroupdriver=cgroupfs
  await Docker docker version
}

check_machine() {
  local program
  [ "$EUID" = 0 ] || fail 'it needs root'
  for program in busybox conntrack containerd coredns docker docker-compose dockerd etcd ip iptables kube-apiserver kubectl kubelet \
    openssl runc /usr/lib/cni/ptp; do
    command -v "$program" >/dev/null || fail "$program is not installed"
  done
}

close() {
  halt hub
  rm -rf --one-file-system "$lab"
}

# The input also ends when the caller is killed, so the lab never outlives its caller.
open() {
  trap '' HUP INT TERM PIPE
  trap close EXIT
  [[ $1 =~ ^[0-9]$ ]] || fail "\"$1\" is no number of machines from 0 to 9"
  check_machine
  mkdir -p "$lab"/{log,images} "$DOCKER_CONFIG/cli-plugins"
  ln -s "$(command -v docker-compose)" "$DOCKER_CONFIG/cli-plugins"
  # Daemons would inherit the ignored signals, and Docker could then not stop a container.
  env --default-signal "$self" _open "$lab" "$1" </dev/null >&2
  echo "$lab"
  cat >/dev/null
}

_open() {
  boot hub
  in_hub _docker
  [ "$1" = 0 ] || in_hub _kubernetes "$1"
}

case $verb in
  open) open "${2:-}" ;;
  hub) enter hub "${@:3}" ;;
  docker) in_hub _enter docker "${@:3}" ;;
  load | start | stop) in_hub "_$verb" "${@:3}" ;;
  _*) "$verb" "${@:3}" ;;
  *) fail "unknown verb \"$verb\"; the first lines of $0 list the verbs" ;;
esac
