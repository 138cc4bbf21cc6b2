# Configuration for torii-zone.service. Each key is a flag from `torii zone run --help`.

name: east

# Address that proxies and the CLI use to reach this zone.
address: 127.0.0.1

# Connection to the global control plane. Issue the token with `torii generate zone-token --zone east`.
# global-address: [grpcs://10.0.0.11:5685]
# global-ca-file: /etc/torii/global-ca.crt
# token-file: /etc/torii/zone.token

# For a zone of three nodes: `raft` on the first, and on the others a token from `torii zone members add`.
# raft: true
# join: 10.1.0.10
# join-token-file: /etc/torii/join.token

# Your own certificate for the REST API and the console. It is served for its DNS names, and reloaded when it changes.
# api-cert-file: /etc/torii/api.crt
# api-key-file: /etc/torii/api.key

# The certificate of the Kuma zone that this zone replaces under the same name.
# kuma-cert-file: /etc/torii/kuma-cp.crt
# kuma-key-file: /etc/torii/kuma-cp.key
# Only on Kubernetes, where the Helm chart sets it.
# kuma-token-socket: /tmp/kuma-tokens.sock

# OpenID Connect providers for `torii login`, the console and CI jobs.
# oidc-config: /etc/torii/oidc.yaml

# Audit events go to audit.log in the data directory. To keep more of them, and apart from the data, use the service's
# log directory. The file is rotated at this size in MiB. Use 0 to leave that to logrotate.
# audit-log: /var/log/torii/zone-audit.log
# audit-log-max-size: 100
# audit-log-max-backups: 9
