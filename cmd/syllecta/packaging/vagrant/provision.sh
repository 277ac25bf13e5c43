#!/bin/sh
# On a machine, as root: provision.sh NODE.TAR
#
# Installs the package and the node's bundle. A second run restarts the node only if the package was built anew.
set -eu

archive=$1
new=$(mktemp -d)
trap 'rm -rf "$new" "$archive"' EXIT
tar -C "$new" -xf "$archive"

dpkg-deb --extract "$new"/syllecta_*.deb "$new/package"
cmp -s "$new/package/usr/bin/syllecta" /usr/bin/syllecta || dpkg -i "$new"/syllecta_*.deb
syllecta install "$new"/tls/*.tar
