#!/bin/sh
# Runs a command whose changes to the system's directories vanish when it ends. Usage: unshare --mount overlay.sh COMMAND…
set -eu

if [ "$(readlink /proc/self/ns/mnt)" = "$(readlink "/proc/$PPID/ns/mnt")" ]; then
  echo 'overlay.sh: this process has no mount namespace of its own; start it with unshare --mount' >&2
  exit 1
fi
# An empty /run also hides the machine's systemd from the scripts of a package.
mount -n -t tmpfs tmpfs /run
for dir in /etc /usr /var; do
  mkdir -p "/run/changes$dir" "/run/work$dir"
  mount -n -t overlay overlay -o "lowerdir=$dir,upperdir=/run/changes$dir,workdir=/run/work$dir" "$dir"
done
PATH=$PATH:/usr/sbin:/sbin exec "$@"
