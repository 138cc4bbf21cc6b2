name: Set up
description: Installs Rust, Python, Node.js and micromamba, and restores the caches.
runs:
  using: composite
  steps:
    # Pinned so that lints from a newer compiler are fixed in a separate change.
    - shell: bash
      run: |
        rustup toolchain install 1.100.1 --profile minimal --component clippy,rustfmt
        echo RUSTUP_TOOLCHAIN=1.100.1 >> "$GITHUB_ENV"
    - uses: actions/setup-python@v6
      with:
        python-version-file: .python-version
    - uses: actions/setup-node@v6
      with:
        node-version-file: common/console/browser/package.json
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
    # Compiled dependencies saved by .ci/dependencies.
    - uses: actions/cache@v4
      with:
        path: ~/.cache/torii-ci
        key: dependencies-${{ env.RUSTUP_TOOLCHAIN }}-${{ hashFiles('Cargo.lock', 'Cargo.toml', 'common/workspace-hack/Cargo.toml', '.cargo/config.toml') }}
        restore-keys: dependencies-${{ env.RUSTUP_TOOLCHAIN }}-
    # Programs installed by .ci/tool and chaos/kubernetes/install.
    - uses: actions/cache@v4
      with:
        path: ~/.cache/torii-tools
        key: tools-${{ hashFiles('.ci/tool', 'chaos/kubernetes/install') }}
