#!/bin/sh
# Generates the test-only keys and certificates in this directory with OpenSSL. They are valid for 100 years.
# Covers what rcgen cannot generate: several RSA key sizes, P-521, curves that Envoy rejects, and unusual encodings.
set -eu
cd "$(dirname "$0")"

certificate() { # KEY NAME [OPENSSL OPTIONS…]
    key=$1 name=$2
    shift 2
    openssl req -x509 -new -key "$key.key" -subj "/CN=$name" -days 36500 -out "$name.crt" \
        -addext "subjectAltName=DNS:$name.example.com" "$@"
}

openssl genrsa -out rsa-2048.key 2048
openssl rsa -in rsa-2048.key -traditional -out rsa-2048-pkcs1.key
openssl rsa -in rsa-2048.key -traditional -aes128 -passout pass:secret -out rsa-2048-encrypted.key
openssl genrsa -out rsa-1024.key 1024
openssl genpkey -algorithm ed25519 -out ed25519.key
openssl genpkey -algorithm RSA-PSS -pkeyopt rsa_keygen_bits:2048 -out rsa-pss.key
for curve in prime256v1 secp384r1 secp521r1 secp224r1 secp256k1; do
    openssl ecparam -name $curve -genkey -noout -out $curve.key
done
openssl ecparam -name prime256v1 -genkey -noout -out prime256v1-other.key
openssl pkcs8 -topk8 -nocrypt -in prime256v1.key -out prime256v1-pkcs8.key
openssl ec -in prime256v1.key -no_public -out prime256v1-no-public.key
openssl ec -in prime256v1.key -conv_form compressed -out prime256v1-compressed.key
openssl ecparam -name prime256v1 -param_enc explicit -genkey -noout -out explicit.key

for key in rsa-2048 rsa-1024 ed25519 rsa-pss prime256v1 prime256v1-compressed secp384r1 secp521r1 secp224r1 secp256k1 explicit; do
    certificate $key $key
done
certificate rsa-2048 must-staple -addext "tlsfeature=status_request"
certificate prime256v1 ec-signs-certificates-only -addext "keyUsage=critical,keyCertSign"
certificate rsa-2048 rsa-signs-certificates-only -addext "keyUsage=critical,keyCertSign"
certificate prime256v1 ec-malformed-key-usage -addext "keyUsage=DER:0500"
openssl req -x509 -new -key prime256v1.key -subj /O=nameless -days 36500 -out nameless.crt
