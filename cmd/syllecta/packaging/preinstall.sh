#!/bin/sh
# Before the files of the package are in place. Up to 0.6.0, five variables of the unit won over the settings file. A node that has run
# with such a unit must not move to another directory or address because of lines in that file that never applied.
set -e

previous=${2:-}
case $1 in install | upgrade) ;; *) exit 0 ;; esac
[ -n "$previous" ] && [ -d /var/lib/syllecta ] && [ -d /etc/syllecta ] || exit 0
dpkg --compare-versions "$previous" lt '0.7.0~' || grep -qs '^Environment=SYLLECTA_NODE_ID=' /usr/lib/systemd/system/syllecta.service || exit 0

cat >/etc/syllecta/upgraded <<'END'
This node was upgraded from a release that ignored five settings in syllecta.toml: node_id, data_dir, http_advertise, raft_advertise
and gossip_advertise. While this file exists, the node still ignores them, and `syllecta server --check` names those that differ.
Delete this file to let them apply.
END
