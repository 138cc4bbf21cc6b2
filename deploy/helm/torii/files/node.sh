# Usage: node.sh global|zone DATA_DIR [FLAG...]
# Starts a control plane node. With an empty volume, it joins the other nodes or continues from the saved Secret.
set -eu
role=$1
data_dir=$2
shift 2
has_data() {
    # A zone without Raft has no node directory.
    [ -e "$data_dir/node/cluster.yaml" ] || { [ "${POD_NAME##*-}" = 0 ] && [ -e "$data_dir/store/log" ]; }
}
# On the volume, because a node that restarts before it is a member needs its token again.
join_dir=$HOME/join-$role
# In standalone mode, `torii-kube run` has restored the Secrets.
if [ -n "${TORII_KUBE_STATEFUL_SET:-}" ] && ! has_data; then
    rm -rf "$join_dir"
    # The first process of a container ignores a signal that it has no handler for.
    trap 'exit 1' TERM
    torii-kube prepare-node --role "$role" --data-dir "$data_dir" --join-dir "$join_dir" &
    wait $!
fi
if [ -e "$join_dir/peer" ]; then
    set -- "$@" --join "$(cat "$join_dir/peer")"
    case $role in
    global) set -- "$@" --token-file "$join_dir/token" ;;
    zone) set -- "$@" --join-token-file "$join_dir/token" ;;
    esac
fi
# Unset in standalone mode, which has no peers.
if [ -n "${LISTEN_ADDRESS:-}" ]; then
    # The node advertises the IP of its own Service, because pod IPs are not stable. The short name would resolve to the
    # pod's IP through /etc/hosts.
    service=$POD_NAME.$POD_NAMESPACE.svc
    # With the previous answer, a node restarts while the cluster's DNS is down.
    until entry=$(getent hosts "$service" || grep -s ' ' "$HOME/service-address"); do
        echo "waiting until $service resolves" >&2
        sleep 1
    done
    # The volume may be full.
    echo "$entry" > "$HOME/service-address" || true
    set -- "$@" --node-name "$POD_NAME" --address "${entry%% *}" --listen-address "$LISTEN_ADDRESS" --san "$SAN,$POD_NAME"
    if [ "$role" = zone ] && [ ! -e "$join_dir/peer" ]; then
        set -- "$@" --raft
    fi
fi
if [ "$role" = global ]; then
    sh /scripts/context.sh "$data_dir" &
else
    # A zone writes no context if its first admin token has been replaced, but `torii-kube` and the CLI need one.
    save_token() { torii zone admin-token --valid-for 87600h --save "$@"; }
    until [ -e "$data_dir/context.yaml" ]; do
        sleep 0.2
        if [ -S "$data_dir/admin.sock" ] && [ ! -e "$data_dir/context.yaml" ]; then
            { save_token && save_token --config-file "$data_dir/context.yaml"; } || true
        fi
    done &
fi
exec torii "$role" run "$@"
