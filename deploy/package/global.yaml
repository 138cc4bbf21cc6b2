# Configuration for torii-global.service. Each key is a flag from `torii global run --help`.

# Address that zones, other nodes and the CLI use to reach this node.
address: 127.0.0.1

# For a multi-node cluster: the directory that `torii global init` created for this node.
# dir: /var/lib/torii/node

# Your own certificate for the REST API and the console. It is served for its DNS names, and reloaded when it changes.
# api-cert-file: /etc/torii/api.crt
# api-key-file: /etc/torii/api.key

# OpenID Connect providers for `torii login`, the console and CI jobs.
# oidc-config: /etc/torii/oidc.yaml

# Audit events go to audit.log in the data directory. To keep more of them, and apart from the data, use the service's
# log directory. The file is rotated at this size in MiB. Use 0 to leave that to logrotate.
# audit-log: /var/log/torii/global-audit.log
# audit-log-max-size: 100
# audit-log-max-backups: 9

# Scheduled backups. `torii global snapshot save FILE --key-file backup.keys` creates a key file. Keep a copy of it elsewhere,
# and let only the user torii read this one. For a directory outside /var/lib/torii, add it to the service's ReadWritePaths.
# backup-dir: /var/lib/torii/backups
# backup-key-file: /etc/torii/backup.keys
# backup-interval: 24h
# backup-keep: 7
