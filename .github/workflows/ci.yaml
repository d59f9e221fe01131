# actionlint accepts this workflow, but it has not run on GitHub yet.
name: CI

on:
  pull_request:
  push:
    branches: [main]
    tags: ["v*"]

permissions:
  contents: read

jobs:
  stage:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        stage: [test, check, e2e]
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
          cache: false # .ci/run has caches of its own
      - if: matrix.stage == 'e2e'
        name: Make room for the lab
        run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet
      - run: sudo env PATH="$PATH" .ci/run ${{ matrix.stage }}
      - if: failure()
        run: sudo tar -czf logs.tar.gz --ignore-failed-read logs
      - if: failure()
        uses: actions/upload-artifact@v5
        with:
          name: logs-${{ matrix.stage }}
          path: logs.tar.gz

  long:
    if: github.ref_type == 'tag'
    needs: stage
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        target: [race, soak PART=1/8, soak PART=2/8, soak PART=3/8, soak PART=4/8, soak PART=5/8, soak PART=6/8, soak PART=7/8, soak PART=8/8]
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # some shards build the releases
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
          cache: false
      - uses: mamba-org/setup-micromamba@v2
      - name: Make room for the lab
        run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet
      - run: sudo apt-get update -q && sudo apt-get install -qy openssh-server rpm
      - run: sudo env PATH="$PATH" make ${{ matrix.target }}
      - if: always()
        run: sudo tar -czf logs.tar.gz --ignore-failed-read logs e2e/passes.txt
      - if: always()
        uses: actions/upload-artifact@v5
        with:
          name: logs-long-${{ strategy.job-index }}
          path: logs.tar.gz

  dist:
    if: github.ref_type == 'tag'
    needs: long
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x # a release gets the latest patch, even if go.mod names an earlier one
          check-latest: true
          cache: false
      - run: make vulncheck
      - run: make dist VERSION="$GITHUB_REF_NAME"
      - uses: actions/upload-artifact@v5
        with:
          name: dist
          path: dist
          if-no-files-found: error
