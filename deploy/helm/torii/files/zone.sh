# A zone beside its global, which gives it a token for as long as it can.
set -eu
global=$HOME/.local/share/torii/global
token=$HOME/.local/share/torii/zone.token
renew() (
    umask 077
    # `torii-kube` keeps the token of its context good. That has the authority of its start, the node's folder that of today.
    until [ -s "$global/kube.yaml" ]; do sleep 0.2; done
    until torii generate zone-token --config-file "$global/kube.yaml" --ca-file "$global/node/ca.crt" \
        --zone "$TORII_ZONE_NAME" --valid-for 87600h > "$token.new"; do
        sleep 1
    done
    mv "$token.new" "$token"
)
# A zone never needs its global to serve: it starts with the token of the last time, and takes the new one when that is there.
if [ -s "$token" ]; then
    renew &
else
    renew
fi
exec torii zone run --token-file "$token" "$@"
