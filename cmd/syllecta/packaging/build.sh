#!/usr/bin/env bash
# Builds a release: build.sh [VERSION]
#
# VERSION is that of version.go by default. The same commit and the same tools give the same bytes. From the environment:
#   OUT   the directory for the files; dist by default
#   ARCH  amd64 or arm64; both by default
#   ONLY  some of these words; all by default
#           archive  syllecta_VERSION_linux_ARCH.tar.gz
#           deb      syllecta_VERSION_linux_ARCH.deb
#           sbom     syllecta_VERSION_linux_ARCH.cdx.json, the linked modules and htmx in CycloneDX
#           image    image/, for `docker build`; with buildah also syllecta_VERSION_linux_ARCH.image.tar, for `docker load`
#
# It needs Go 1.26. The archive and the package also need Linux, because the binary writes their manual pages.
set -euo pipefail
umask 022

nfpm=github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.43.4
cyclonedx=github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod@v1.10.0

packaging=$(cd "$(dirname "$0")" && pwd)
command=$(dirname "$packaging")
project=$(cd "$command/../.." && pwd)
version=${1:-$(sed -n 's/^var version = "\(.*\)"$/\1/p' "$command/version.go")}
architectures=${ARCH:-amd64 arm64}
artefacts=${ONLY:-archive deb sbom image}

# check NAME VALUE PATTERN ALLOWED
check() { [[ $2 =~ ^($3)$ ]] || { echo "build.sh: $1: \"$2\" is not allowed; it must be $4" >&2; exit 2; }; }
check VERSION "${*:-$version}" '[0-9]+\.[0-9]+\.[0-9]+(-[0-9A-Za-z.]+)?' 'like 0.6.0 or 0.6.0-rc.1'
for arch in $architectures; do check ARCH "$arch" 'amd64|arm64' 'amd64 or arm64'; done
for artefact in $artefacts; do check ONLY "$artefact" 'archive|deb|sbom|image' 'archive, deb, sbom or image'; done

out=$(mkdir -p "${OUT:-dist}" && cd "${OUT:-dist}" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$command"

# No setting of this machine may reach the files. Their date is that of the commit, or 2026-01-01 without a repository.
export LC_ALL=C TZ=UTC0 CGO_ENABLED=0 GOFLAGS=-trimpath GOWORK=off GOAMD64=v1 GOARM64=v8.0
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || echo 1767225600)}
export SOURCE_DATE_EPOCH

# compile ARCH
compile() {
  [ -e "$work/$1/syllecta" ] || GOOS=linux GOARCH=$1 go build -ldflags "-s -w -X main.version=$version" -o "$work/$1/syllecta" .
}

# licences prints the licences and notices of all that is in the binary. It fails if a module has none.
licences() {
  echo 'Syllecta contains the following software, unchanged. "go mod download MODULE@VERSION" fetches the source of a module.'
  {
    echo "htmx $project/api/backoffice/static/vendor"
    # Some distributions move the licence of Go away. golang.org/x/sys has the same text.
    echo "$(go env GOVERSION | cut -d' ' -f1) $(go list -m -f '{{.Dir}}' golang.org/x/sys)"
    GOOS=linux GOARCH=$arch go list -deps -f '{{with .Module}}{{if not .Main}}{{.Path}}@{{.Version}} {{.Dir}}{{end}}{{end}}' . | sort -u
  } | while read -r module dir; do
    files=$(ls "$dir" | grep -iE 'licen[cs]e|^(copying|notice|patents)') || { echo "build.sh: $module has no licence file" >&2; exit 1; }
    for file in $files; do
      printf '\n==== %s: %s\n\n' "$module" "$file"
      cat "$dir/$file"
    done
  done
}

# stage DIRECTORY fills it with what the archive and the package have in common.
stage() {
  local host shell
  host=$(go env GOHOSTARCH)
  compile "$host"
  mkdir -p "$1"/{man,completion}
  install -m 755 "$work/$arch/syllecta" "$1"
  install -m 644 "$work/$arch/THIRD-PARTY-LICENSES" "$project"/{LICENSE,README.md,docs/OPERATIONS.md} \
    "$packaging"/{syllecta.{service,sysusers,toml},alerts.yml,dashboard.json} "$1"
  "$work/$host/syllecta" generate man "$1/man"
  gzip -9n "$1"/man/*
  for shell in bash zsh fish; do
    "$work/$host/syllecta" completion "$shell" >"$1/completion/$shell"
  done
}

# pack DIRECTORY FILE… prints a tar file that says nothing of this machine.
pack() { tar -C "$1" --format=ustar --sort=name --mtime="@$SOURCE_DATE_EPOCH" --owner=0 --group=0 --numeric-owner -cf - "${@:2}"; }

build_archive() {
  stage "$work/$name"
  pack "$work" "$name" | gzip -9n >"$out/$name.tar.gz"
}

build_deb() (
  export ARCH=$arch VERSION=${version//-/\~} # 0.1.0~dev is older than 0.1.0
  stage "$work/$arch/deb"
  cd "$work/$arch/deb"
  cp "$packaging"/{nfpm.yaml,copyright,lintian-overrides,*install.sh,*remove.sh} .
  gzip -9n >changelog.Debian.gz <<END
syllecta ($VERSION-1) unstable; urgency=medium

  * Version $version.

 -- The Syllecta authors <maintainers@syllecta.invalid>  $(date -R -d "@$SOURCE_DATE_EPOCH")
END
  go run "$nfpm" package --config nfpm.yaml --packager deb --target "$out/$name.deb" >/dev/null
)

build_sbom() {
  go run "$cyclonedx" bin -json -std -noserial -notimestamp -version "v$version" -output "$work/modules.json" "$work/$arch/syllecta"

  # The tool sees only Go modules. Add htmx, which the binary embeds, to the components and to what the binary depends on.
  local file=$project/api/backoffice/static/vendor/htmx.min.js htmx purl
  htmx=$(grep -o 'this.version="[0-9.]*"' "$file" | cut -d'"' -f2) || { echo "build.sh: $file names no version" >&2; exit 1; }
  purl=pkg:npm/htmx.org@$htmx
  cat >"$work/htmx.json" <<END
    {
      "bom-ref": "$purl",
      "type": "library",
      "name": "htmx.org",
      "version": "$htmx",
      "scope": "required",
      "licenses": [{"license": {"id": "0BSD"}}],
      "purl": "$purl"
    },
END
  sed -e "/^  \"components\": \[\$/r $work/htmx.json" -e "1,/\"dependsOn\": \[/s|\"dependsOn\": \[|&\"$purl\",|" \
    "$work/modules.json" >"$out/$name.cdx.json"
}

build_image() {
  local root=$out/image/$arch tag=localhost/syllecta:$version
  rm -rf "$root"
  mkdir -p "$out/image/empty" "$root"/{etc,var/lib,usr/bin,usr/share/doc/syllecta}
  install -m 644 "$packaging/Dockerfile" "$out/image"
  install -m 755 "$work/$arch/syllecta" "$root/usr/bin"
  install -m 644 "$project/LICENSE" "$work/$arch/THIRD-PARTY-LICENSES" "$root/usr/share/doc/syllecta"
  rm -f "$out/$name.image.tar"
  if ! command -v buildah >/dev/null; then
    echo "buildah is not installed; finish the image with: docker build --platform linux/$arch --build-arg TARGETARCH=$arch -t $tag $out/image" >&2
    return
  fi
  # A store of its own leaves the user's images alone. The OCI format has no HEALTHCHECK.
  local buildah=(buildah --root "$work/store" --runroot "$work/run" --storage-driver vfs)
  "${buildah[@]}" build --quiet --format docker --timestamp "$SOURCE_DATE_EPOCH" --identity-label=false --layers=false \
    --platform "linux/$arch" --tag "$tag" "$out/image" >/dev/null
  "${buildah[@]}" push --quiet "$tag" "docker-archive:$work/$arch/image.tar"
  "${buildah[@]}" rmi "$tag" >/dev/null

  # buildah writes two random ids into the configuration. Pack the image again without them.
  local dir=$work/$arch/image
  mkdir "$dir"
  tar -C "$dir" -xf "$work/$arch/image.tar" --exclude manifest.json
  sed -E 's/"(container|Hostname)":"[0-9a-f]*"/"\1":""/g' "$dir"/*.json >"$dir/config"
  mv "$dir"/*.tar "$dir/layer.tar"
  printf '[{"Config":"config","RepoTags":["%s"],"Layers":["layer.tar"]}]\n' "$tag" >"$dir/manifest.json"
  pack "$dir" config layer.tar manifest.json >"$out/$name.image.tar"
}

for arch in $architectures; do
  name=syllecta_${version}_linux_$arch
  compile "$arch"
  licences >"$work/$arch/THIRD-PARTY-LICENSES"
  for artefact in $artefacts; do "build_$artefact"; done
done

cd "$out"
set -- "syllecta_${version}_"*
[ ! -e "$1" ] || sha256sum "$@" | tee SHA256SUMS
