# Runs the pool and the soaks, which are too long for each commit.
name: Weekly
on:
  schedule: [{cron: "41 1 * * 6"}]
  workflow_dispatch:
permissions: {contents: read}
jobs:
  pool:
    uses: ./.github/workflows/tests.yml
    with: {name: pool, command: tests/run --pool --yes, minutes: 320}
  soak:
    strategy:
      fail-fast: false
      matrix: {job: [simulation, fuzzing, drills, slow-threads, museum]}
    uses: ./.github/workflows/tests.yml
    with: {name: "${{ matrix.job }}", command: "tests/soak ${{ matrix.job }} 120 --yes", minutes: 240}
