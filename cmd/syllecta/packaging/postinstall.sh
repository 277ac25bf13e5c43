#!/bin/sh
# After the files of the package are in place. A first installation starts nothing: the node has no settings yet.
set -e

[ "$1" = configure ] || exit 0
previous=$2

systemd-sysusers syllecta.conf
# Keys and tokens lie here: for root to write, for the service to read.
chown root:syllecta /etc/syllecta
chmod 0750 /etc/syllecta
# The settings are no conffile, because dpkg would offer to replace them whenever a comment in the packaged file changes.
[ -e /etc/syllecta/syllecta.toml ] || [ -L /etc/syllecta/syllecta.toml ] || install -m 644 /usr/share/syllecta/syllecta.toml /etc/syllecta

# Up to 0.6.0, five variables of the unit won over the settings file. A node that has run with such a unit must not move to another
# directory or address because of lines in that file that never applied.
if [ -d /var/lib/syllecta ] && dpkg --compare-versions "$previous" lt-nl '0.7.0~'; then
    cat >/etc/syllecta/upgraded <<'END'
This node was upgraded from a release that ignored five settings in syllecta.toml: node_id, data_dir, http_advertise, raft_advertise
and gossip_advertise. While this file exists, the node still ignores them, and `syllecta server --check` names those that differ.
Delete this file to let them apply.
END
fi

[ -d /run/systemd/system ] || exit 0
systemctl daemon-reload
[ -n "$previous" ] || exit 0
# This shows the settings that are overridden, and why the restart will fail, if it does.
! systemctl --quiet is-active syllecta.service || syllecta server --check >/dev/null || true
# An upgrade restarts a node that runs, and waits a while until it is ready again, so that upgrading one machine after
# the other is a rolling restart.
if ! timeout 120 systemctl try-restart syllecta.service; then
    echo 'syllecta: the node is not ready yet; see: systemctl status syllecta' >&2
fi
