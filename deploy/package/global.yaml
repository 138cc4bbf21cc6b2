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
