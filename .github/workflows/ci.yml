name: CI
on:
  push: {branches: [main]}
  pull_request:
permissions: {contents: read}
jobs:
  test:
    uses: ./.github/workflows/tests.yml
    with: {name: ci, command: .ci/run, minutes: 90}
