#!/bin/sh
# On the last machine, as root: welcome.sh URL…
#
# Waits for the cluster, makes a tenant with an API key, once, and tells how to go on. The URLs are those on the host.
set -eu

syllecta ready --wait 3m

key=/etc/syllecta/demo-key
if ! syllecta tenant list --json | grep -q '"slug":"demo"'; then
    syllecta tenant create demo >/dev/null
fi
if [ ! -s $key ]; then
    (umask 077 && syllecta key create --tenant demo --name vagrant --json | sed 's/.*"secret":"\([^"]*\)".*/\1/' >$key)
fi

syllecta cluster status
cat <<END

The cluster is ready. From the host, you can reach it at $*
Its certificates are signed by .vagrant/syllecta/tls/ca.pem, and its admin token is in .vagrant/syllecta/admin-token.

  API_KEY=$(cat $key)      # tenant "demo"
  curl -L --cacert .vagrant/syllecta/tls/ca.pem -X POST $1/v1/record -H "Authorization: Bearer \$API_KEY" \\
    -d '{"scope":"orders","key":"order-1"}'

Kill the leader under load: cmd/syllecta/packaging/vagrant/smoke.sh
END
