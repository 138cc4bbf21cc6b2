# A node of the global. Pods get other addresses when they are made anew; the Services of the nodes keep theirs.
set -eu
first=$1
address() {
    # With its namespace: by its short name a pod finds itself in its own /etc/hosts, at an address that does not stay.
    until found=$(getent hosts "$1.$POD_NAMESPACE.svc"); do sleep 1; done
    echo "${found%% *}"
}
set -- --address "$(address "$POD_NAME")" --listen-address "$EVERYWHERE" --diagnostics-address "$EVERYWHERE" --san "$SAN,$POD_NAME"
data=$HOME/.local/share/torii/global
if [ ! -e "$data/node/cluster.yaml" ]; then
    if [ "$POD_NAME" = "$first" ]; then
        [ -n "$(ls /invitations)" ] || exec torii global run "$@"
        # A new cluster beside the old one would be the end of both.
        echo "$POD_NAME has lost its data, and the others go on without it. They invite it again after a minute or two." \
            "If there are no others any more: delete the Secret torii-invitations, then this pod" >&2
    fi
    until [ -s "/invitations/$POD_NAME" ]; do sleep 1; done
    # By the Service of all nodes, which leads to those that are ready: any single one may be lost too.
    set -- "$@" --join "${first%-0}.$POD_NAMESPACE.svc" --token-file "/invitations/$POD_NAME"
fi
exec torii global run "$@"
