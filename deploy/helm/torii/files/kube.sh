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
# The pod name resolves through /etc/hosts. GLOBAL_HOST is set if the node listens on loopback only.
address=https://${GLOBAL_HOST:-$POD_NAME}:5682
{
    echo "current: node"
    echo "contexts:"
    echo "  node:"
    echo "    address: $address"
    echo "    token: $token"
    echo "    ca: |"
    sed 's/^/      /' "$node_dir/ca.crt"
} > "$context"
# Only a node that creates a new cluster writes a context for the CLI, so write one for the others.
cli_context=$HOME/.config/torii/context.yaml
if [ ! -e "$cli_context" ]; then
    mkdir -p "${cli_context%/*}"
    # A token of its own would block a CA rotation until someone ran the CLI in this pod. Both clients read the node's CA
    # file, so the acknowledgment of `torii-kube` holds for both.
    echo "{ current: global, contexts: { global: { address: '$address', token: $token, caFile: $node_dir/ca.crt } } }" \
        > "$cli_context.new"
    mv -n "$cli_context.new" "$cli_context"
fi
exec torii-kube run --control-plane-context "$context" "$@"
