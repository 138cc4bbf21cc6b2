# Starts a global control plane node. The node advertises the IP of its own Service, because pod IPs are not stable.
set -eu
first_node=$1
service_ip() {
    # Use the qualified name. The short name resolves to the pod's own IP through /etc/hosts.
    until entry=$(getent hosts "$1.$POD_NAMESPACE.svc"); do sleep 1; done
    echo "${entry%% *}"
}
set -- --address "$(service_ip "$POD_NAME")" --listen-address "$LISTEN_ADDRESS" --diagnostics-address "$LISTEN_ADDRESS" --san "$SAN,$POD_NAME"
data_dir=$HOME/.local/share/torii/global
if [ ! -e "$data_dir/node/cluster.yaml" ]; then
    if [ "$POD_NAME" = "$first_node" ]; then
        [ -n "$(ls /join-tokens)" ] || exec torii global run "$@"
        # Join tokens exist, so a cluster exists. Bootstrapping a second one would cause a split brain.
        echo "$POD_NAME has lost its data. Waiting for a join token from the other nodes, which takes a minute or two." \
            "If no other nodes are left, delete the Secret torii-join-tokens and then delete this pod." >&2
    fi
    until [ -s "/join-tokens/$POD_NAME" ]; do sleep 1; done
    # Join through the shared Service, which routes to ready nodes, because any single node may be down.
    set -- "$@" --join "${first_node%-0}.$POD_NAMESPACE.svc" --token-file "/join-tokens/$POD_NAME"
fi
exec torii global run "$@"
