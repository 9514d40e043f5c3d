# "make deb" builds the Debian package with this configuration for nfpm.
name: grapevine
arch: ${ARCH}
version: ${VERSION}
version_schema: none
section: httpd
priority: optional
maintainer: Grapevine developers <grapevine@localhost>
description: |
  API gateway whose nodes share their configuration
  Each node stores routes and clusters, replicates them to all other nodes, and proxies HTTP requests. There is no
  database and no control plane to run.
depends: [passwd]
recommends: [ca-certificates, logrotate]
contents:
  - {src: bin/deb/grapevine, dst: /usr/bin/grapevine, file_info: {mode: 0755}}
  - {src: packaging/grapevine-check, dst: /usr/bin/grapevine-check, file_info: {mode: 0755}}
  - {src: bin/deb/grapevine.1.gz, dst: /usr/share/man/man1/grapevine.1.gz}
  - {src: bin/share/bash-completion/completions/grapevine, dst: /usr/share/bash-completion/completions/grapevine}
  - {src: bin/share/zsh/site-functions/_grapevine, dst: /usr/share/zsh/vendor-completions/_grapevine}
  - {src: bin/share/fish/vendor_completions.d/grapevine.fish, dst: /usr/share/fish/vendor_completions.d/grapevine.fish}
  - {src: bin/share/doc/grapevine/*, dst: /usr/share/doc/grapevine/, file_info: {mode: 0644}}
  - {src: packaging/grapevine.service, dst: /lib/systemd/system/grapevine.service}
  - {src: packaging/monitoring/alerts.yaml, dst: /usr/share/grapevine/monitoring/alerts.yaml, file_info: {mode: 0644}}
  - {src: packaging/monitoring/dashboard.json, dst: /usr/share/grapevine/monitoring/dashboard.json, file_info: {mode: 0644}}
  - {src: packaging/gateway.yaml, dst: /etc/grapevine/gateway.yaml, type: config}
  - {src: packaging/logrotate, dst: /etc/logrotate.d/grapevine, type: config, file_info: {mode: 0644}}
  - {src: packaging/needrestart.conf, dst: /etc/needrestart/conf.d/grapevine.conf, type: config, file_info: {mode: 0644}}
  - {src: packaging/environment, dst: /etc/default/grapevine, type: config, file_info: {mode: 0600}}
scripts:
  postinstall: packaging/postinst
  preremove: packaging/prerm
  postremove: packaging/postrm
