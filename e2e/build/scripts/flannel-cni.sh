#!/bin/sh
# Stands in for flannel's CNI plugin, which is not built here. Like that, it calls the plugin
# bridge with the node's subnet, a /24.
set -eu
[ "$CNI_COMMAND" != VERSION ] || exec "${0%/*}/bridge"
. /run/flannel/subnet.env
exec "${0%/*}/bridge" <<END
{"cniVersion": "1.0.0", "name": "cbr0", "type": "bridge", "bridge": "cni0", "mtu": $FLANNEL_MTU,
 "isDefaultGateway": true, "hairpinMode": true,
 "ipam": {"type": "host-local", "ranges": [[{"subnet": "${FLANNEL_SUBNET%.*}.0/24"}]]}}
END
