#!/bin/sh
# Creates a self-signed certificate for the examples. Writes NAME.crt and NAME.key, and prints a Secret that contains both.
# Usage: sh certificate.sh NAME HOST rsa|ecdsa
set -eu
name=$1 host=$2
case $3 in
rsa) key="rsa:2048" ;;
ecdsa) key="ec -pkeyopt ec_paramgen_curve:prime256v1" ;;
*)
    echo "invalid key type $3: use rsa or ecdsa" >&2
    exit 2
    ;;
esac
# $key is unquoted because it expands to several arguments for ECDSA.
# shellcheck disable=SC2086
openssl req -x509 -newkey $key -nodes -days 30 -subj "/CN=$host" -addext "subjectAltName=DNS:$host" \
    -keyout "$name.key" -out "$name.crt" 2>/dev/null
echo "type: Secret"
echo "mesh: default"
echo "name: $name"
echo "data: $(cat "$name.crt" "$name.key" | base64 | tr -d '\n')"
