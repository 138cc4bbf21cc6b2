# A zone beside its global, which gives it a token for as long as it can.
set -eu
global=$HOME/.local/share/torii/global
until [ -s "$global/context.yaml" ]; do sleep 0.2; done
# The context has the authority of the first start, the node's folder that of today.
until torii generate zone-token --config-file "$global/context.yaml" --ca-file "$global/node/ca.crt" \
    --zone "$TORII_ZONE_NAME" --valid-for 87600h > /tmp/zone.token; do
    sleep 1
done
exec torii zone run --token-file /tmp/zone.token "$@"
