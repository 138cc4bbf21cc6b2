#!/bin/sh
# Creates a self-signed certificate. Writes NAME.crt and NAME.key, and prints a TLS Secret for the namespace shop.
# Usage: sh certificate.sh NAME HOST
set -eu
name=$1 host=$2
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 90 -subj "/CN=$host" \
    -addext "subjectAltName=DNS:$host" -keyout "$name.key" -out "$name.crt" 2>/dev/null
cat <<YAML
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata: {name: $name, namespace: shop}
data:
  tls.crt: $(openssl base64 -A <"$name.crt")
  tls.key: $(openssl base64 -A <"$name.key")
YAML
