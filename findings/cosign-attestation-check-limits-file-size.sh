#!/usr/bin/env bash
# cosign 3.0.4: `verify-blob-attestation` fails for a file of more than 128 MiB, although `attest-blob` accepts it.
#
# Expected: a file of any size can be verified, because only its digest is compared.
# Actual: "size of layer (135266304) exceeded the limit (134217728)", although no image is involved.
# Workaround: pass `--digest` and `--digestAlg` in place of the file.
#
# Exits 0 if the behavior reproduces, and non-zero otherwise.
# Requires bash and micromamba. Downloads cosign from conda-forge. Nothing is sent to Sigstore.
set -euo pipefail

dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
micromamba create --yes --quiet --override-channels --channel conda-forge --prefix "$dir/tools" cosign=3.0.4
export PATH=$dir/tools/bin:$PATH COSIGN_PASSWORD=

cosign generate-key-pair
cosign signing-config create --out signing-config.json
cosign trusted-root create --out trusted-root.json
truncate --size 129M file
echo '{}' >predicate.json
cosign attest-blob --yes --key cosign.key --signing-config signing-config.json --trusted-root trusted-root.json \
    --predicate predicate.json --bundle bundle.json file >/dev/null

verify() { cosign verify-blob-attestation --key cosign.pub --insecure-ignore-tlog --bundle bundle.json "$@" 2>&1 | tail -n 1; }
by_file=$(verify file) || true
by_digest=$(verify --digestAlg sha256 --digest "$(sha256sum <file | cut -c -64)")
echo "by file:   $by_file"
echo "by digest: $by_digest"
if [[ $by_file != *'size of layer (135266304) exceeded the limit (134217728)' || $by_digest != 'Verified OK' ]]; then
    echo 'cosign no longer behaves as described at the top of this script.' >&2
    exit 1
fi
