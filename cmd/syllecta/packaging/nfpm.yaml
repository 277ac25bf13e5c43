# What is in the Debian package. build.sh puts all of it into one directory and sets ARCH and VERSION.
name: syllecta
arch: ${ARCH}
platform: linux
version: ${VERSION}
version_schema: none
release: "1"
section: database
priority: optional
maintainer: The Syllecta authors <maintainers@syllecta.invalid>
homepage: https://github.com/syllecta/syllecta
description: |
  clustered store that makes retried writes happen once
  Before a service does something dangerous, such as charging a card, it asks
  Syllecta, and is told one of three things: go, you hold the lock; already
  done, here is the result; or someone is on it, come back later.
  .
  Three machines run it as a Raft cluster: every lock is granted by a log entry
  that a majority has on disk, reads are linearizable, and every grant carries a
  fencing number that only ever rises. Clients need HTTP and JSON.
depends:
  - systemd
contents:
  - src: syllecta
    dst: /usr/bin/syllecta
    file_info: {mode: 0755}
  - src: syllecta.service
    dst: /usr/lib/systemd/system/syllecta.service
    file_info: {mode: 0644}
  - src: syllecta.sysusers
    dst: /usr/lib/sysusers.d/syllecta.conf
    file_info: {mode: 0644}
  - dst: /etc/syllecta
    type: dir
    file_info: {mode: 0750}
  - src: syllecta.toml
    dst: /usr/share/syllecta/syllecta.toml # see postinstall.sh
    file_info: {mode: 0644}
  - src: man/*.1.gz
    dst: /usr/share/man/man1/
    file_info: {mode: 0644}
  - src: completion/bash
    dst: /usr/share/bash-completion/completions/syllecta
    file_info: {mode: 0644}
  - src: completion/zsh
    dst: /usr/share/zsh/vendor-completions/_syllecta
    file_info: {mode: 0644}
  - src: completion/fish
    dst: /usr/share/fish/vendor_completions.d/syllecta.fish
    file_info: {mode: 0644}
  - src: copyright
    dst: /usr/share/doc/syllecta/copyright
    file_info: {mode: 0644}
  - src: THIRD-PARTY-LICENSES
    dst: /usr/share/doc/syllecta/THIRD-PARTY-LICENSES
    file_info: {mode: 0644}
  - src: manual
    dst: /usr/share/doc/syllecta
    type: tree
  - src: alerts.yml
    dst: /usr/share/syllecta/alerts.yml
    file_info: {mode: 0644}
  - src: dashboard.json
    dst: /usr/share/syllecta/dashboard.json
    file_info: {mode: 0644}
  - src: lintian-overrides
    dst: /usr/share/lintian/overrides/syllecta
    file_info: {mode: 0644}
  - src: changelog.Debian.gz
    dst: /usr/share/doc/syllecta/changelog.Debian.gz
    file_info: {mode: 0644}
scripts:
  postinstall: postinstall.sh
  preremove: preremove.sh
  postremove: postremove.sh
