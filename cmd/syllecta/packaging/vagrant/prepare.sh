#!/usr/bin/env bash
# On the host, before machines come up: prepare.sh DIRECTORY NODE=ADDRESS…
#
# Builds the package and the bundles.
# NODE.tar is all that the machine of that node gets: the keys of the other nodes and of the CA do not leave this host.
set -euo pipefail
umask 077

if ! command -v go >/dev/null; then
  echo 'prepare.sh: Go is not installed, or not on the PATH. Install it from https://go.dev/dl, because this host builds the package.' >&2
  exit 2
fi

here=$(cd "$(dirname "$0")" && pwd)
command=$(cd "$here/../.." && pwd)
mkdir -p "$1"
files=$(cd "$1" && pwd)
shift
echo '*' >"$files/.gitignore" # there are keys in here

rm -f "$files"/syllecta_*.deb # of other versions
OUT=$files ONLY=deb ARCH=${ARCH:-$(go env GOARCH)} "$here/../build.sh"

# Earlier releases kept these two files only beside the directory.
for file in admin-token kek; do
  [ ! -e "$files/$file" ] || [ ! -d "$files/tls" ] || [ -e "$files/tls/$file" ] || cp "$files/$file" "$files/tls"
done
# They also did not note which nodes create the cluster.
[ ! -d "$files/tls" ] || [ -e "$files/tls/founders" ] || printf '%s\n' "${@%%=*}" >"$files/tls/founders"

# Clients on this host come in by forwarded ports, and may be unable to follow a redirect to a machine's own address.
(cd "$command" && go run . cluster bundle --dir "$files/tls" --followers forward "$@")
cp "$files/tls/admin-token" "$files/tls/kek" "$files"

for node in "${@%%=*}"; do
  (cd "$files" && tar -cf "$node.tar" syllecta_*.deb "tls/$node.tar")
done
