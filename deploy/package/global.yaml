# Configuration for torii-global.service. Each key is a flag from `torii global run --help`.

# Address that zones, other nodes and the CLI use to reach this node.
address: 127.0.0.1

# For a multi-node cluster: the directory that `torii global init` created for this node.
# dir: /var/lib/torii/node
