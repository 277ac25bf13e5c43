#!/usr/bin/env bash
# Makes a site: machines with Debian 12 on a network that has no way out. Each is a systemd-nspawn container that boots its own
# systemd. The tests in test/manual and the Vagrant provider beside this file call it, as root.
#
#   site.sh image                     makes the root file system unless the cache has it, and prints its path
#   site.sh open                      prints the directory SITE of a new site, and removes the site when its standard input ends
#   site.sh add SITE NAME ADDRESS     adds a machine that is off; the address is in 192.168.56.0/24, and the disk is SITE/NAME/root
#   site.sh on SITE NAME              turns the machine on, and does not wait for it
#   site.sh shutdown SITE NAME        lets its systemd shut it down, and waits for that
#   site.sh off SITE NAME             kills all of its processes at once
#   site.sh remove SITE NAME          removes the machine with its disk
#   site.sh enter SITE NAME COMMAND…  runs a command on the machine as root, without ssh
#
# Each machine has the user admin, who may use sudo and logs in with SITE/key. SITE/net is the network namespace of the switch,
# which has the address 192.168.56.1.
#
# It needs these packages of Debian: mmdebstrap systemd-container iproute2 openssh-client.
set -euo pipefail
umask 022
PATH=$PATH:/usr/sbin:/sbin

cache=${XDG_CACHE_HOME:-$HOME/.cache}/syllecta-machines
verb=${1:-} site=${2:-} name=${3:-}

make_image() {
  mmdebstrap --quiet --variant=minbase --dpkgopt=force-unsafe-io \
    --include=systemd,systemd-sysv,dbus,openssh-server,sudo,rsync,iproute2,nftables,procps,curl,ca-certificates,git bookworm "$1"
  chroot "$1" useradd --create-home --uid 1000 --shell /bin/bash admin
  echo 'admin ALL=(ALL) NOPASSWD: ALL' >"$1/etc/sudoers.d/admin"
  # The default key exchange would take most of the tests' processor time. Vagrant needs the second one.
  echo 'KexAlgorithms curve25519-sha256,ecdh-sha2-nistp256' >"$1/etc/ssh/sshd_config.d/cheap.conf"
  : >"$1/etc/resolv.conf"
  : >"$1/etc/machine-id"
  # These timers would take apt's lock at a random time.
  chroot "$1" systemctl --quiet mask apt-daily.timer apt-daily-upgrade.timer
}

# The image's name changes with its recipe.
site_image() (
  image=$cache/debian-$(declare -f make_image | sha256sum | cut -c-12)
  install -d -m 700 "$cache" # other users must not reach the image's setuid programs
  exec 9>"$image.lock"
  flock 9
  if [ ! -d "$image" ]; then
    rm -rf --one-file-system "$image.new"
    # In a mount namespace of its own, an interrupted mmdebstrap leaves no mounts behind.
    unshare --mount bash -ec "$(declare -f make_image); make_image \"\$0\"" "$image.new" >&2
    mv "$image.new" "$image"
  fi
  echo "$image"
)

# The input also ends when the caller is killed, so the site never outlives its caller.
site_open() {
  local image
  image=$(site_image)
  trap '' HUP INT TERM PIPE
  site=$(mktemp -d --tmpdir syllecta-site-XXXXXX)
  trap close EXIT
  ln -s "$image" "$site/image"
  ssh-keygen -q -t ed25519 -N '' -C admin -f "$site/key"
  new_network "$site" 'link add switch type bridge' 'address add 192.168.56.1/24 dev switch' 'link set switch up'
  echo "$site"
  cat >/dev/null
}

close() {
  local disk
  set +e
  exec 8<"$site"
  flock 8 # waits for changes that have begun
  for disk in "$site"/*/root; do
    name=$(basename "${disk%/root}")
    [ ! -d "$disk" ] || site_remove
  done
  umount --lazy "$site/net"
  rm -rf --one-file-system "$site"
}

# ip_in DIRECTORY COMMAND… runs commands of ip in the network namespace DIRECTORY/net.
ip_in() { printf '%s\n' "${@:2}" | nsenter --net="$1/net" ip -batch -; }

# new_network DIRECTORY COMMAND…
new_network() {
  touch "$1/net"
  unshare --net="$1/net" true
  ip_in "$@" 'link set lo up'
}

site_add() {
  local dir=$site/$name root=$site/$name/root
  mkdir "$dir" "$dir"/{root,changes,work}
  echo "$1" >"$dir/address"
  # An overlay cannot keep its changes on another overlay, which is what a container has.
  mount -t overlay overlay -o "lowerdir=$site/image/,upperdir=$dir/changes,workdir=$dir/work" "$root" 2>/dev/null ||
    cp --archive --reflink=auto "$site/image/." "$root"
  echo "$name" >"$root/etc/hostname"
  printf '127.0.0.1 localhost\n127.0.1.1 %s\n::1 localhost ip6-localhost ip6-loopback\n' "$name" >"$root/etc/hosts"
  install -d -m 700 -o 1000 -g 1000 "$root/home/admin/.ssh"
  install -m 600 -o 1000 -g 1000 "$site/key.pub" "$root/home/admin/.ssh/authorized_keys"
}

# cgroups prints the machine's control groups, in the hierarchies that systemd uses. Machines that shared a group would take each
# other's processes for theirs.
cgroups() {
  awk -v group="${site##*/}-$name" '$3 == "cgroup2" || ($3 == "cgroup" && $4 ~ /name=systemd/) { print $2 "/" group }' /proc/self/mounts
}

processes() { cgroups | xargs -I{} find {} -name cgroup.procs -print0 2>/dev/null | xargs -0r cat 2>/dev/null | sort -u || true; }

site_on() {
  local dir=$site/$name address group
  address=$(cat "$dir/address")
  site_off
  # The network is new at each boot, so that rules of nft end as they do on hardware. The hardware address stays.
  new_network "$dir"
  ip_in "$site" "link add $name type veth peer name host0 address $(printf '02:00:00:00:00:%02x' "${address##*.}") netns $dir/net" \
    "link set $name master switch up"
  ip_in "$dir" "address add $address/24 dev host0" 'link set host0 up'
  (
    for group in $(cgroups); do
      mkdir "$group"
      echo "$BASHPID" >"$group/cgroup.procs"
    done
    SYSTEMD_NSPAWN_LOCK=0 setsid --fork systemd-nspawn --quiet --boot --directory "$dir/root" --machine "${site##*/}-$name" \
      --network-namespace-path="$dir/net" --capability=CAP_NET_ADMIN --register=no --keep-unit --console=pipe \
      --resolv-conf=off --timezone=off --link-journal=no </dev/null >>"$dir/console" 2>&1 8<&-
  )
}

# init prints the process id of the machine's systemd.
init() { head -n 1 "$(cgroups | sed -n 1p)/payload/init.scope/cgroup.procs"; }

site_shutdown() {
  kill -s RTMIN+4 "$(init)"
  while [ -n "$(processes)" ]; do
    [ "$SECONDS" -lt 120 ] || { echo "site.sh: $name does not shut down" >&2 && exit 1; }
    sleep 0.2
  done
  site_off
}

site_off() {
  local pids group
  # The cable goes first, because a machine without power closes no connection.
  ip_in "$site" "link delete $name" 2>/dev/null || true
  while pids=$(processes) && [ -n "$pids" ]; do
    xargs kill -KILL <<<"$pids" 2>/dev/null || true
    sleep 0.05
  done
  for group in $(cgroups); do
    for _ in $(seq 200); do # a group is busy until its last process has ended completely
      [ -d "$group" ] || break
      find "$group" -depth -type d -delete 2>/dev/null || sleep 0.1
    done
  done
  umount --lazy "$site/$name/net" 2>/dev/null || true
  rm -rf "/run/systemd/nspawn/propagate/${site##*/}-$name"
}

site_remove() {
  site_off
  umount --lazy "$site/$name/root" 2>/dev/null || true
  rm -rf --one-file-system "${site:?}/${name:?}"
}

site_enter() { exec nsenter --target "$(init)" --all env -i PATH=/usr/sbin:/usr/bin HOME=/root "$@"; }

[ "$EUID" = 0 ] || { echo 'site.sh: only root can make namespaces and boot containers' >&2 && exit 2; }
case $verb in
  image | open) "site_$verb" ;;
  enter) site_enter "${@:4}" ;;
  add | on | shutdown | off | remove)
    exec 8<"$site"
    flock --shared 8
    [[ -e $site/key && $name =~ ^[a-z0-9]+$ ]] || { echo "site.sh: $site is no site, or \"$name\" is no name" >&2 && exit 2; }
    "site_$verb" "${@:4}"
    ;;
  *) sed -n '2,/^set /s/^# \?//p' "$0" >&2 && exit 2 ;;
esac
