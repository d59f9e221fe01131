# actionlint accepts this workflow, but it has not run on GitHub yet. The shard systems runs its script in the lab, with a mirror.
name: Download sites

on:
  schedule:
    - cron: "17 4 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  single-machine:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
          cache: false
      - run: make build NODES=
      - name: Remove Docker, so that hactl downloads its own runtime
        run: |
          sudo systemctl disable --now docker.socket docker.service containerd.service
          dpkg-query -W -f '${Package}\n' | grep -E '^(docker|containerd|moby|runc$|kubectl$)' | xargs -r sudo apt-get purge -y
          sudo rm -rf /etc/containerd /etc/cni/net.d /usr/local/bin/kubectl
          sudo iptables -P FORWARD ACCEPT
      - name: Make room, because a kubelet keeps 15% of the disk free
        run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet
      - run: sudo install bin/hactl /usr/local/bin/hactl
      - run: sudo .ci/single-machine /usr/local/bin/hactl
