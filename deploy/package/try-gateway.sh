#!/bin/bash
# Runs a command that starts `torii run` with the empty /etc/torii/resources. Then saves a Gateway there, waits for its
# response on port 80, and stops the command. The smoke tests of the package and of the image call this script.
#
# Usage: try-gateway.sh COMMAND...
set -eu
"$@" &
pid=$!
# Usage: wait_until WHAT COMMAND...
wait_until() {
    local deadline=$((SECONDS + 120))
    until "${@:2}" 2>/dev/null; do
        if ((SECONDS > deadline)) || ! kill -0 $pid 2>/dev/null; then
            echo "torii run did not $1" >&2
            exit 1
        fi
        sleep 0.2
    done
}
# Without a route, Envoy answers 404.
responds() { (exec 3<>/dev/tcp/127.0.0.1/80 && printf 'GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n' >&3 && grep -q ' 404 ' <&3); }

wait_until 'become healthy' torii status --check >/dev/null
cat >/etc/torii/resources/gateway.yaml <<END
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: edge, namespace: default}
spec: {gatewayClassName: torii-global, listeners: [{name: http, port: 80, protocol: HTTP}]}
END
wait_until 'serve port 80' responds
wait_until 'become healthy with a gateway' torii status --check >/dev/null
kill -TERM $pid
wait $pid || { echo "torii run exited with status $? after SIGTERM" >&2 && exit 1; }
echo 'ok: torii run served a Gateway on port 80'
