image: hactl.lab/echo:1
replicas: 1
minReadySeconds: 0
