#!/bin/sh
# Stands in for an identity provider in the examples.
# Usage: sh token.sh key            writes jwt.key, and prints a Secret with its key set
#        sh token.sh sign GROUP     prints a token of the user jo in that group, which is valid for an hour
set -eu
encode() { openssl base64 -A | tr '+/' '-_' | tr -d =; }
if [ "$1" = key ]; then
    openssl rand -hex 32 >jwt.key
    cat <<EOF
apiVersion: v1
kind: Secret
metadata: {name: token-keys, namespace: shop, labels: {torii.io/policy-data: "true"}}
stringData:
  jwks: '{"keys": [{"kty": "oct", "k": "$(printf %s "$(cat jwt.key)" | encode)"}]}'
EOF
else
    claims='{"iss": "https://id.example.com", "aud": "api", "sub": "jo", "groups": ["'$2'"], "exp": '$(($(date +%s) + 3600))'}'
    message=$(printf '{"alg": "HS256"}' | encode).$(printf %s "$claims" | encode)
    echo "$message.$(printf %s "$message" | openssl dgst -sha256 -hmac "$(cat jwt.key)" -binary | encode)"
fi
