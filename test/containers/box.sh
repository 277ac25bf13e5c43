# shellcheck shell=bash disable=SC2154 # lab.sh sets the variables lab and self
# A box stands for a machine: it is a set of namespaces and a cgroup. When its first process ends, the kernel ends all others.
# lab.sh sources this file.

has_cgroup_v2() { [ -e /sys/fs/cgroup/cgroup.controllers ]; }

# own_cgroups prints the directories below which this process makes cgroups. With version 1, the limits of the process go on applying.
own_cgroups() {
  if has_cgroup_v2; then
    echo /sys/fs/cgroup
    return
  fi
  local controllers path
  while IFS=: read -r _ controllers path; do
    [ -z "$controllers" ] || echo "/sys/fs/cgroup/${controllers#name=}${path%/}"
  done </proc/self/cgroup
}

# join_new_cgroup NAME
join_new_cgroup() {
  local parent file
  for parent in $(own_cgroups); do
    mkdir -p "$parent/$1"
    if [[ $parent = */cpuset* ]]; then
      for file in cpuset.cpus cpuset.mems; do cat "$parent/$file" >"$parent/$1/$file"; done
    fi
    # With the default share, the scheduler would treat all processes of the box as one.
    [ ! -e "$parent/$1/cpu.shares" ] || echo 8192 >"$parent/$1/cpu.shares"
    [ ! -e "$parent/$1/cpu.weight" ] || echo 800 >"$parent/$1/cpu.weight"
    echo "$BASHPID" >"$parent/$1/cgroup.procs"
  done
}

# boot NAME starts a box below this process, and leaves the id of its first process in the file NAME.pid.
boot() {
  own_cgroups | sed "s|\$|/$(cgroup_of "$1")|" >"$lab/$1.cgroups"
  setsid unshare --net --mount --uts --ipc --pid --fork "$self" _join "$lab" "$1" </dev/null >>"$lab/log/$1.log" 2>&1 &
  await "the box $1" test -s "$lab/$1.pid"
}

cgroup_of() { echo "${lab##*/}-$1"; }

# _join NAME moves the first process of a box into the box's cgroup. Its parent must stay outside: the box cannot see the parent, so
# mount_cgroups_v2 could not move the parent away.
_join() {
  join_new_cgroup "$(cgroup_of "$1")"
  exec unshare --cgroup "$self" _init "$lab" "$1"
}

mount_cgroups_v1() {
  local controllers
  mount -t tmpfs tmpfs /sys/fs/cgroup
  while IFS=: read -r _ controllers _; do
    [ -n "$controllers" ] || continue
    mkdir "/sys/fs/cgroup/${controllers#name=}"
    mount -t cgroup -o "${controllers/name=/none,name=}" cgroup "/sys/fs/cgroup/${controllers#name=}"
  done </proc/self/cgroup
}

# A cgroup of version 2 can hand controllers to its children only if it has no processes itself. So they move into the child init.
mount_cgroups_v2() {
  local pid
  mount -t cgroup2 cgroup2 /sys/fs/cgroup
  mkdir -p /sys/fs/cgroup/init
  while read -r pid; do echo "$pid" >/sys/fs/cgroup/init/cgroup.procs || true; done </sys/fs/cgroup/cgroup.procs 2>/dev/null
  sed -E 's/(^| )/\1+/g' /sys/fs/cgroup/cgroup.controllers >/sys/fs/cgroup/cgroup.subtree_control
}

# mount_own_disk NAME keeps what the daemons write to the usual places in the lab's directory.
mount_own_disk() {
  local dir
  for dir in /var/lib /var/log /etc/docker /etc/cni /opt /usr/libexec/kubernetes; do
    [ -d $dir ] || continue
    mkdir -p "$lab/$1$dir"
    mount --bind "$lab/$1$dir" $dir
  done
}

# The kubelet and Docker would change these settings, which the whole machine shares. They get files with the values that they want.
shield_kernel_settings() {
  local setting name
  for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
    kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
    name=${setting%=*}
    [ -e "/proc/sys/$name" ] || continue
    echo "${setting#*=}" >"/run/${name//\//.}"
    mount --bind "/run/${name//\//.}" "/proc/sys/$name"
  done
}

# The box's name server is a closed port of its own, so a lookup of an outside name fails at once. Pods have the cluster's DNS.
mount_resolver() {
  local file
  ip address add 10.78.0.1/32 dev lo
  echo 'nameserver 10.78.0.1' >/run/resolv.conf
  file=$(realpath -m /etc/resolv.conf) # it may be a link into /run
  [ -e "$file" ] || install -D /dev/null "$file"
  mount --bind /run/resolv.conf "$file"
}

# _init NAME is the first process of a box.
_init() {
  local pid
  read -r pid _ </proc/self/stat # this is still the parent's /proc, so it has the id that the parent sees
  mount -t proc proc /proc
  mount -t sysfs sysfs /sys
  if [ "$(wc -l </proc/self/cgroup)" = 1 ]; then mount_cgroups_v2; else mount_cgroups_v1; fi
  mount -t tmpfs tmpfs /run
  [ "$1" = hub ] || mount_own_disk "$1"
  shield_kernel_settings
  mount_resolver
  mount --make-rshared /
  hostname "$1"
  ip link set lo up
  echo 1 >/proc/sys/net/ipv4/ip_forward
  echo "$pid" >"$lab/$1.pid"
  # Waiting also reaps orphans.
  while true; do
    sleep 3600 &
    wait
  done
}

# enter NAME COMMAND… runs a command in a box below this process. It keeps the working directory.
enter() (
  [ -s "$lab/$1.pid" ] || fail "$1 is not running"
  while read -r cgroup; do
    [ ! -d "$cgroup/init" ] || cgroup+=/init
    echo "$BASHPID" >"$cgroup/cgroup.procs"
  done <"$lab/$1.cgroups"
  exec nsenter --target "$(<"$lab/$1.pid")" --net --mount --uts --ipc --pid --cgroup env -C "$PWD" "${@:2}"
)

# daemon COMMAND… starts a process in this box, and daemon_on NAME COMMAND… in a box below it.
daemon() { setsid --fork "$@" </dev/null >>"$lab/log/$1.log" 2>&1; }
daemon_on() { enter "$1" setsid --fork "${@:2}" </dev/null >>"$lab/log/$1-$2.log" 2>&1; }

# halt NAME kills all processes of a box at once.
halt() {
  local pid cgroup
  if [ -s "$lab/$1.pid" ]; then
    pid=$(<"$lab/$1.pid")
    kill -KILL "$pid" || true # it may have ended already
    await "the end of $1" test ! -e "/proc/$pid/ns/net"
    rm "$lab/$1.pid"
  fi
  [ -e "$lab/$1.cgroups" ] || return 0
  while read -r cgroup; do
    [ ! -d "$cgroup" ] || await "the removal of $cgroup" find "$cgroup" -depth -type d -delete
  done <"$lab/$1.cgroups"
}
