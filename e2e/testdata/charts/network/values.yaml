# Any image will do, because the program comes from the node.
image: hactl.lab/echo:1
network:
  image: hactl.lab/echo:1
  pools: [{cidr: 10.244.0.0/16}]
  mtu: 1450
  isolate: false
