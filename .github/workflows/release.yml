# Attaches the packages and the image to a draft, which a maintainer publishes after the gate and the pool have passed.
name: Release
on:
  push: {tags: ["v*"]}
permissions: {contents: write}
env:
  RUSTUP_TOOLCHAIN: 1.100.1
jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v4
        with: {fetch-depth: 0, persist-credentials: false}
      - run: .ci/free-disk
      # A package runs only where the C library is at least as new as that of its build.
      - name: Build the packages on Debian 12
        run: |
          mkdir "$RUNNER_TEMP/release"
          docker run --rm --volume "$PWD:/checkout:ro" --volume "$RUNNER_TEMP/release:/out" "rust:$RUSTUP_TOOLCHAIN-bookworm" sh -ec '
            apt-get update && apt-get install --yes clang libclang-dev pkg-config
            cp -R /checkout /source && cd /source && deploy/package --yes --out /out'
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
