name: Set up
description: Provides what the README lists as prerequisites. The make targets install everything else.
runs:
  using: composite
  steps:
    - uses: actions/setup-node@v4
      with:
        node-version: 26
    - uses: actions/setup-python@v6
      with:
        python-version-file: .python-version
    - uses: actions/setup-go@v6
      with:
        go-version: '1.27'
        cache: false
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
    - uses: actions/cache@v4
      with:
        path: |
          ~/.cargo/registry
          ~/.cache/rushroom-crates
          ~/.cache/rushroom-releases
          ~/.cache/rushroom-services/tools
        key: ${{ github.workflow }}-${{ github.job }}-${{ hashFiles('Cargo.*', 'rust-toolchain.toml', '.ci/services/*') }}
        restore-keys: ${{ github.workflow }}-${{ github.job }}-
    - name: Install the pinned compiler
      run: rustup toolchain install
      shell: bash
    - name: Allow the user namespaces in which tests run their servers
      run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      shell: bash
