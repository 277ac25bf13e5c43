#!/bin/sh
# Before the files of the package go. An upgrade does not stop the node; it is restarted once, afterwards.
set -e

# keep SETTING FIELD DEFAULT saves a value of this node in /etc/default/syllecta, unless the older unit has the same.
keep() {
    value=$(echo "$facts" | sed -n "s/.*\"$2\":\"\([^\"]*\)\".*/\1/p")
    [ -z "$value" ] || [ "${value#*://}" = "$3" ] || grep -qs "^SYLLECTA_$1=" /etc/default/syllecta ||
        printf '\nSYLLECTA_%s="%s"\n' "$1" "$value" >>/etc/default/syllecta
}

# The unit of 0.6.0 overrides these settings. Without this step, a node that goes back could start empty in another directory.
if [ "$1" = upgrade ] && dpkg --compare-versions "$2" lt '0.7.0~' && facts=$(syllecta install --survey </dev/null); then
    host=$(uname -n)
    keep NODE_ID nodeId "$host"
    keep DATA_DIR dataDir /var/lib/syllecta
    if [ "$value" != /var/lib/syllecta ]; then
        mkdir -p /etc/systemd/system/syllecta.service.d
        printf '[Service]\nReadWritePaths="-%s"\n' "$value" >/etc/systemd/system/syllecta.service.d/syllecta-data-dir.conf
    fi
    keep HTTP_ADVERTISE url "$host:4000"
    keep RAFT_ADVERTISE raft "$host:4100"
    keep GOSSIP_ADVERTISE gossip "$host:4200"
fi

[ "$1" = remove ] || exit 0
[ -d /run/systemd/system ] || exit 0
systemctl disable --now syllecta.service
