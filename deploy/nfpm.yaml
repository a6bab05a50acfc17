# Debian package definition. deploy/release sets ARCH, VERSION and BUILT (the directory with the binary and licenses).
name: frostfed
arch: ${ARCH}
version: ${VERSION}
version_schema: semver # writes -rc.1 as ~rc.1, which dpkg sorts before the release
section: net
maintainer: The frostfed authors <frostfed@localhost>
description: |
  threshold-signing node for Bitcoin federations
  Any t of the n members can sign together, while fewer than t learn nothing about the key.
license: MIT
homepage: https://github.com/frostfed/frostfed
recommends: [systemd, logrotate]
contents:
  - src: ${BUILT}/frostfed-linux-${ARCH}
    dst: /usr/bin/frostfed
    expand: true
    file_info: {mode: 0755}
  - src: frostfed.service
    dst: /usr/lib/systemd/system/frostfed.service
    file_info: {mode: 0644}
  - src: frostfed-watchtower.service
    dst: /usr/lib/systemd/system/frostfed-watchtower.service
    file_info: {mode: 0644}
  - src: sysusers.conf
    dst: /usr/lib/sysusers.d/frostfed.conf
    file_info: {mode: 0644}
  - src: tmpfiles.conf
    dst: /usr/lib/tmpfiles.d/frostfed.conf
    file_info: {mode: 0644}
  - src: logrotate.conf
    dst: /etc/logrotate.d/frostfed
    type: config|noreplace
    file_info: {mode: 0644}
  - src: needrestart.conf
    dst: /etc/needrestart/conf.d/frostfed.conf
    type: config|noreplace
    file_info: {mode: 0644}
  - src: alerts.yml
    dst: /usr/share/frostfed/alerts.yml
    file_info: {mode: 0644}
  - src: grafana.json
    dst: /usr/share/frostfed/grafana.json
    file_info: {mode: 0644}
  - src: ../docs/ # the hints and alerts refer to these pages
    dst: /usr/share/doc/frostfed/docs
    file_info: {mode: 0644}
  - src: ${BUILT}/LICENSES.txt
    dst: /usr/share/doc/frostfed/copyright
    expand: true
    file_info: {mode: 0644}
scripts:
  postinstall: postinstall.sh
  preremove: preremove.sh
