# Runs one test command for the other workflows, and keeps the reports and the scenarios' logs if it fails.
name: Tests
on:
  workflow_call:
    inputs:
      name: {type: string, required: true}
      command: {type: string, required: true}
      minutes: {type: number, required: true}
permissions: {contents: read}
env:
  RUSTUP_TOOLCHAIN: 1.100.1
  OLLIN_CACHE: /var/tmp/ollin
jobs:
  run:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v4
        with: {fetch-depth: 0, persist-credentials: false}
      - run: .ci/free-disk
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile default
      - uses: mamba-org/setup-micromamba@v2
      # The tests need root to install packages and to make network namespaces.
      - run: sudo --preserve-env env "PATH=$PATH" ${{ inputs.command }}
        timeout-minutes: ${{ inputs.minutes }}
      - if: failure()
        run: sudo tar -czf reports.tar.gz --ignore-failed-read --exclude data --directory "$OLLIN_CACHE" reports scenarios || true
      - if: failure()
        uses: actions/upload-artifact@v4
        with: {name: "reports-${{ inputs.name }}", path: reports.tar.gz, retention-days: 14}
