# Runs the suites and the soaks that are too long for each commit.
name: Weekly
on:
  schedule: [{cron: "41 1 * * 6"}]
  workflow_dispatch:
permissions: {contents: read}
jobs:
  suite:
    strategy:
      fail-fast: false
      matrix: {suite: [clusters, release]}
    uses: ./.github/workflows/tests.yml
    with: {name: "${{ matrix.suite }}", command: "tests/run --suite ${{ matrix.suite }} --yes", minutes: 240}
  soak:
    strategy:
      fail-fast: false
      matrix: {job: [simulation, fuzzing, drills, slow-threads, museum]}
    uses: ./.github/workflows/tests.yml
    with: {name: "${{ matrix.job }}", command: "tests/soak ${{ matrix.job }} 120 --yes", minutes: 240}
