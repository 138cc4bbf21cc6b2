# Between the cluster and the node of the global in the same pod, by a token that this node makes. The operator's own would not do:
# the global notes for each token whether its holder has learnt a new authority.
set -eu
data=$HOME/.local/share/torii/global
node=$data/node
# Until its first start is done a node has no keys of its own to sign with.
until [ -e "$node/cluster.yaml" ] && [ ! -e "$node/seed.yaml" ]; do sleep 0.5; done
umask 077
# Beside the data: there `torii-kube` gets another token when this one is worthless. It is good for ten years, and for all starts.
context=$data/kube.yaml
token=$(sed -n 's/^    token: //p' "$context" 2> /dev/null || true)
while [ -z "$token" ]; do token=$(torii global admin-token --valid-for 87600h) || sleep 1; done
{
    echo "current: node"
    echo "contexts:"
    echo "  node:"
    # The pod itself, by its /etc/hosts, unless its global listens for nobody else.
    echo "    address: https://${GLOBAL_HOST:-$POD_NAME}:5682"
    echo "    token: $token"
    echo "    ca: |"
    sed 's/^/      /' "$node/ca.crt"
} > "$context"
exec torii-kube run --plane-context "$context" "$@"
