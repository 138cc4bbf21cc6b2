# Starts the zone control plane in standalone mode, with a ten-year token from the global control plane in the same pod.
set -eu
global_dir=$HOME/.local/share/torii/global
token_file=$HOME/.local/share/torii/zone.token
renew_token() (
    umask 077
    # `torii-kube` keeps the token in kube.yaml valid.
    until [ -s "$global_dir/kube.yaml" ]; do sleep 0.1; done
    until torii generate zone-token --config-file "$global_dir/kube.yaml" \
        --zone "$TORII_ZONE_NAME" --valid-for 87600h > "$token_file.new"; do
        sleep 1
    done
    mv "$token_file.new" "$token_file"
)
# The zone must be able to start without the global control plane. If a previous token exists, start with it and renew it
# in the background.
if [ -s "$token_file" ]; then
    renew_token &
else
    renew_token
fi
exec sh /scripts/node.sh zone "$@" --token-file "$token_file"
