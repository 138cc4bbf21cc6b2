# Starts `torii-kube` against the global control plane node in the same pod. It gets its own token instead of the
# operator's, because the global control plane tracks per token whether the client trusts a new CA.
set -eu
data_dir=$HOME/.local/share/torii/global
node_dir=$data_dir/node
# The node has no signing keys until cluster bootstrap has finished.
until [ -e "$node_dir/cluster.yaml" ] && [ ! -e "$node_dir/seed.yaml" ]; do sleep 0.5; done
umask 077
# Keep the context in the data directory, where `torii-kube` can issue a new token if this one becomes invalid.
# The token is valid for ten years and is reused across restarts.
context=$data_dir/kube.yaml
token=$(sed -n 's/^    token: //p' "$context" 2> /dev/null || true)
while [ -z "$token" ]; do token=$(torii global admin-token --valid-for 87600h) || sleep 1; done
{
    echo "current: node"
    echo "contexts:"
    echo "  node:"
    # The pod name resolves through /etc/hosts. GLOBAL_HOST is set if the node listens on loopback only.
    echo "    address: https://${GLOBAL_HOST:-$POD_NAME}:5682"
    echo "    token: $token"
    echo "    ca: |"
    sed 's/^/      /' "$node_dir/ca.crt"
} > "$context"
exec torii-kube run --control-plane-context "$context" "$@"
