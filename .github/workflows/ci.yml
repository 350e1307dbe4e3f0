name: CI
on:
  push: {branches: [main]}
  pull_request:
permissions: {contents: read}
env:
  RUSTUP_TOOLCHAIN: 1.95.0
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with: {fetch-depth: 0, persist-credentials: false}
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile default
      - uses: mamba-org/setup-micromamba@v2
      # The tests need root to install packages and to make network namespaces.
      - run: sudo --preserve-env env "PATH=$PATH" .ci/run
