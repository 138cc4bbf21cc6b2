# Usage: context.sh DATA_DIR
# Writes the context of `torii-kube` for the global control plane node in the same pod, and one for the CLI.
set -eu
data_dir=$1
node_dir=$data_dir/node
# In the data directory, where `torii-kube` can issue a new token if this one becomes invalid.
context=$data_dir/kube.yaml
cli_context=$HOME/.config/torii/context.yaml
[ ! -e "$context" ] || exit 0
# The node has no signing keys until cluster bootstrap has finished.
until [ -e "$node_dir/cluster.yaml" ] && [ ! -e "$node_dir/seed.yaml" ]; do sleep 0.1; done
umask 077
# A CA rotation waits until the holder of each token trusts the new CA, so no token may be left behind. The state Secret
# passes this one on, and a pod without a volume also takes over the initial token.
token_file=$data_dir/recovery/admin-token
token=$(cat "$token_file" 2> /dev/null || true)
if [ -n "${TORII_GLOBAL_EPHEMERAL:-}" ] && [ -e "$cli_context" ]; then
    # No other word of the file is a JWT.
    token=$(grep -Eo 'eyJ[[:alnum:]_-]+(\.[[:alnum:]_-]+){2}' "$cli_context")
    rm "$cli_context"
fi
while [ -z "$token" ]; do token=$(torii global admin-token --valid-for 87600h) || sleep 1; done
mkdir -p "${token_file%/*}" "${cli_context%/*}"
printf %s "$token" > "$token_file.new"
mv "$token_file.new" "$token_file"
# The pod name resolves through /etc/hosts. GLOBAL_HOST is set if the node listens on loopback only.
address=https://${GLOBAL_HOST:-$POD_NAME}:5682
echo "{ current: global, contexts: { global: { address: '$address', token: $token, caFile: $node_dir/ca.crt } } }" > "$context.new"
# The CLI shares the context, so the acknowledgments and the new tokens of `torii-kube` hold for both. The node that has
# created the cluster keeps its own.
[ -e "$cli_context" ] || ln -sf "$context" "$cli_context"
mv "$context.new" "$context"
