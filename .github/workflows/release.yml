# Attaches the packages and the image to a draft, which a maintainer publishes after the suites of docs/testing.md have passed.
name: Release
on:
  push: {tags: ["v*"]}
permissions: {contents: write}
env:
  RUSTUP_TOOLCHAIN: 1.95.0
jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v4
        with: {fetch-depth: 0, persist-credentials: false}
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - run: sudo apt-get update && sudo apt-get install --yes clang libclang-dev pkg-config
      - run: mkdir "$RUNNER_TEMP/release" && deploy/package --yes --out "$RUNNER_TEMP/release"
      - run: docker build --file deploy/Dockerfile --tag ollin:latest .
      - working-directory: ${{ runner.temp }}/release
        shell: bash
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          docker save ollin:latest | gzip > ollin-image.tar.gz
          sha256sum -- *.deb ollin-image.tar.gz > SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes 'See docs/CHANGELOG.md.' ./*
