# VXLAN has no authentication, and a node forwards whatever it gets for a pod. These functions keep strangers out of
# both. The table mangle comes before the rules of any firewall or policy controller, and RETURN leaves the verdict
# to those. The package vxlanguard describes the chains and the variables, and reads the record.

: "${NET_DIR:=/sys/class/net}" "${NET_CONF:=/etc/kube-flannel/net-conf.json}"

is_private() {
  case $1 in
    10.* | 172.1[6-9].* | 172.2[0-9].* | 172.3[01].* | 192.168.* | 169.254.* | 127.*) ;;
    100.6[4-9].* | 100.[7-9][0-9].* | 100.1[01][0-9].* | 100.12[0-7].*) ;;
    f[cd]??:* | fe[89ab]?:* | ::1) ;;
    *) return 1 ;;
  esac
}

# underlay_is_private succeeds if the interface below flannel's IPv6 device has no public IPv6 address.
underlay_is_private() {
  set -- "$NET_DIR"/flannel-v6.1/lower_*
  [ -e "$1" ] || return 1
  while read -r hex _ _ _ _ name; do
    case "$name $hex" in "${1##*/lower_} "[!f]*) return 1 ;; esac
  done </proc/net/if_inet6
}

# announced prints the address to which other nodes send the packets of a device, "none" if they send none to a
# public address, and "unknown" if nothing tells. Only its first source needs iproute2, which an image may lack.
announced() {
  details=$(ip -d -o link show dev "$1" 2>/dev/null)
  case $details in *" vxlan "*" local "*) details=${details#* local }; echo "${details%% *}"; return ;; esac
  case "$1 $flanneld " in "flannel.1 "*" --iface=$NODE_IP "*) echo "$NODE_IP"; return ;; esac
  if [ ! -e "$NET_DIR/$1" ]; then
    echo none
  elif [ "$1" = flannel-v6.1 ] && underlay_is_private; then
    echo none
  else
    echo unknown
  fi
}

# port_is_shared succeeds if a tunnel of the host uses the same port. It may carry the private network itself.
port_is_shared() {
  ip -d -o link show type vxlan 2>/dev/null | (
    while read -r _ name details; do
      case "$name $details " in flannel.1:* | flannel-v6.1:*) ;; *" dstport 8472 "*) exit 0 ;; esac
    done
    exit 1
  )
}

# of_family prints those of its arguments that are addresses or ranges of the current IP family.
of_family() {
  for word; do
    case "$family $word" in "6 "*:*) echo "$word" ;; "4 "*:*) ;; "4 "*.*) echo "$word" ;; esac
  done
}

# list_peers prints each other node's address, and its end of the tunnel. These tables of the kernel need no API.
# flanneld leaves the forwarding entry of a node behind if it has missed its removal, so only routed entries count.
list_peers() {
  [ -e "$NET_DIR/$device" ] || return 0
  entries=$(ip -$family route show dev $device && ip -$family neigh show dev $device && bridge fdb show dev $device) || return 1
  echo "$entries" | awk '
    $2 == "via" { routed[$3] = 1 }
    $2 == "lladdr" && ($1 in routed) { end[$3] = $1 }
    $2 == "dst" && ($1 in end) { print $3, end[$1] }' | sort
}

# unheard prints the peers whose packets have not yet arrived from their own addresses.
unheard() {
  echo "$peers" | awk -v file="$STATE_DIR/heard" '
    BEGIN { while ((getline address <file) > 0) heard[address] = 1 }
    NF && !($1 in heard)'
}

# try_peers makes the unheard peers send something, and notes whose rules have counted a packet.
try_peers() {
  : >>"$STATE_DIR/heard"
  unheard | (
    while read -r _ end; do ping -c 1 -W 1 "$end" >/dev/null 2>&1 & done
    wait
  )
  $tool -w 5 -t mangle -S HACTL-NODES -v 2>/dev/null | awk '
    $3 == "-s" { sub("/.*", "", $4); for (i = 5; i < NF; i++) if ($i == "-c" && $(i + 1) > 0) print $4 }' >>"$STATE_DIR/heard"
  sort -u -o "$STATE_DIR/heard" "$STATE_DIR/heard"
}

# public_state and nodes_state print what the record says of a chain.
public_state() {
  address=$(announced $device)
  if [ "$port" = closed ] && { [ "$address" = none ] || is_private "$address"; }; then echo closed; else echo open; fi
}

nodes_state() {
  case "$port $VXLAN_SENDERS," in
    "closed nodes,"*) echo closed; return ;;
    "closed tried-nodes,"*) ;;
    "shared nodes,"* | "shared tried-nodes,"*) echo shared; return ;;
    *) echo open; return ;;
  esac
  # A cluster that has run without the rule may have NAT between its nodes, and the rule would cut it apart.
  if [ ! -e "$STATE_DIR/tried.$device" ] && [ -n "$has_settled" ] && [ -z "$lacks_peers" ]; then
    # Peers are missing while the device or its routes are lost, and while flanneld restores them.
    earlier=$(cat "$STATE_DIR/peers.$device" 2>/dev/null)
    if [ -z "$peers" ] && [ -n "$(bridge fdb show dev $device 2>&1)" ]; then peers=$earlier; fi
    echo "$peers" >"$STATE_DIR/peers.$device"
    try_peers
    silent=$(unheard | awk 'NR <= 8 { printf " %s", $1 }')
    if [ -z "$silent" ] && [ "$peers" = "$earlier" ]; then : >"$STATE_DIR/tried.$device"; fi
  fi
  if [ -e "$STATE_DIR/tried.$device" ]; then echo closed; else echo "trying$silent"; fi
}

# The following functions print the rules of a chain, or nothing if the chain must not exist.

public_rules() {
  [ "$public" = closed ] || return 0
  private='10.0.0.0/8 172.16.0.0/12 192.168.0.0/16 100.64.0.0/10 169.254.0.0/16 127.0.0.0/8 fc00::/7 fe80::/10 ::1/128'
  for range in $(of_family $private); do echo "-d $range -j RETURN"; done
  echo '-j DROP'
}

nodes_rules() {
  case $nodes in closed | trying*) ;; *) return 0 ;; esac
  [ -z "$lacks_peers" ] || return 0
  echo '-i cni0 -j DROP'
  echo '-i flannel+ -j DROP'
  for sender in $(of_family $(IFS=,; echo $VXLAN_SENDERS)); do echo "-s $sender -j RETURN"; done
  echo "$peers" | while read -r peer _; do [ -z "$peer" ] || echo "-s $peer -j RETURN"; done
  # A host tries the port before it joins. Its 40 bytes are too few for a tunneled IP packet.
  if [ $family = 4 ]; then longest=68; else longest=88; fi
  echo "-m length --length 0:$longest -j RETURN"
  [ "$nodes" != closed ] || echo '-j DROP'
}

# What a pod sends out of the pod network gets its node's address, so another node would admit it.
pods_rules() {
  case $nodes in closed | trying*) ;; *) return 0 ;; esac
  echo '-o cni0 -j RETURN'
  echo '-o flannel+ -j RETURN'
  echo '-m conntrack --ctdir REPLY -j RETURN'
  echo '-j DROP'
}

# This chain comes before NAT, so what is published still has its own address as the destination.
routes_rules() {
  [ -n "$ROUTES_FROM" ] || return 0
  networks=$(of_family $(grep -o '[0-9A-Fa-f:.]*/[0-9]*' "$NET_CONF") $(IFS=,; echo $SERVICE_NETWORKS))
  [ -n "$networks" ] || return 0
  echo '-m conntrack --ctstate RELATED,ESTABLISHED -j RETURN'
  for interface in cni0 flannel+ lo; do echo "-i $interface -j RETURN"; done
  for range in $(of_family $(IFS=,; echo $ROUTES_FROM)); do echo "-s $range -j RETURN"; done
  # The host's own addresses stay reachable even inside a range. For IPVS, all ClusterIPs are local addresses too.
  if [ -e "$NET_DIR/kube-ipvs0" ]; then
    echo '-m addrtype --dst-type LOCAL --limit-iface-in -j RETURN'
    ip -$family -o address show scope global | awk '$2 != "kube-ipvs0" { sub("/.*", "", $4); print "-d", $4, "-j RETURN" }'
  else
    echo '-m addrtype --dst-type LOCAL -j RETURN'
  fi
  for range in $networks; do echo "-d $range -j DROP"; done
}

remove_chain() {
  case $present in *"-N $1"*) ;; *) return 0 ;; esac
  {
    echo '*mangle'
    echo "$present" | awk -v chain="$1" '$1 == "-A" && $NF == chain { $1 = "-D"; print }'
    echo "-F $1"
    echo "-X $1"
    echo COMMIT
  } | $tool-restore -w 5 --noflush
}

# set_chain takes a chain, the packets that go there, and its rules. It writes them in one transaction, so that they
# never drop what must pass. If that fails, it removes the chain, whose outdated rules could cut a node off.
set_chain() {
  if [ -z "$3" ]; then
    remove_chain "$1" >&2 || echo "$device $1 stuck"
    return 0
  fi
  {
    echo '*mangle'
    echo ":$1 - [0:0]"
    echo "$3" | while read -r rule; do echo "-A $1 $rule"; done
    case $present in *" -j $1"*) ;; *) echo "-I $2 -j $1" ;; esac
    echo COMMIT
  } | $tool-restore -w 5 --noflush >&2 && return 0
  remove_chain "$1" >&2
  echo "$device $1 failed"
}

# guard_family takes the IP family, its iptables and flannel's device. It prints its lines of the record.
guard_family() {
  family=$1 tool=$2 device=$3
  if ! present=$($tool -w 5 -t mangle -S 2>&1); then
    [ -e "$NET_DIR/$device" ] || return 0 # the machine may lack the family
    echo "$present" >&2
  fi
  lacks_peers=
  peers=$(list_peers) || lacks_peers=true
  public=$(public_state)
  nodes=$(nodes_state)
  for_public=$(public_rules)
  for_nodes=$(nodes_rules)
  for_pods=$(pods_rules)
  for_routes=$(routes_rules)

  case $($tool --version 2>/dev/null) in
    *nf_tables*) echo "$tool-nft $public" ;;
    *legacy*) echo "$tool-legacy $public" ;;
    *) echo "$tool $public" ;;
  esac
  echo "$device HACTL-NODES $nodes"
  [ -z "$for_pods" ] || echo "$device HACTL-PODS closed"
  [ -z "$for_routes" ] || echo "$device HACTL-ROUTES closed"
  [ -z "$for_pods" ] || [ -z "$lacks_peers" ] || echo "$device HACTL-NODES failed"

  wanted="$for_public/$for_nodes/$for_pods/$for_routes"
  [ "$wanted/$present" != "$(cat "$STATE_DIR/written.$device" 2>/dev/null)" ] || return 0
  failures=$(
    set_chain HACTL-VXLAN 'INPUT -p udp --dport 8472' "$for_public"
    set_chain HACTL-NODES 'INPUT -p udp --dport 8472' "$for_nodes"
    set_chain HACTL-PODS 'FORWARD -i cni0 -p udp --dport 8472' "$for_pods"
    set_chain HACTL-ROUTES PREROUTING "$for_routes"
  )
  rm -f "$STATE_DIR/written.$device"
  # Only a write that has changed nothing proves the table right, because a firewall may reload in between.
  if [ -n "$failures" ]; then
    echo "$failures"
  elif [ "$present" = "$($tool -w 5 -t mangle -S 2>&1)" ]; then
    echo "$wanted/$present" >"$STATE_DIR/written.$device"
  fi
}

# guard_once brings all chains and the record up to date.
guard_once() {
  port=closed
  if [ "$CLOSE_PUBLIC_VXLAN" != true ]; then
    port=open
  elif port_is_shared; then
    port=shared
  fi
  record=$(
    guard_family 4 iptables flannel.1
    guard_family 6 ip6tables flannel-v6.1
    [ -z "$offload_failed" ] || echo 'offload failed'
    echo "setting CLOSE_PUBLIC_VXLAN $CLOSE_PUBLIC_VXLAN"
    echo "setting VXLAN_SENDERS $VXLAN_SENDERS"
    echo "setting ROUTES_FROM $ROUTES_FROM"
  )
  [ "$record" = "$(cat "$CNI_CONFIG.guard" 2>/dev/null)" ] || echo "$record" >"$CNI_CONFIG.guard"
  [ "$record" = "$logged" ] || echo "$record" | while read -r line; do echo "guard: $line"; done >&2
  logged=$record
}

# recall_trials keeps a node that has closed its port once from opening it for another trial.
recall_trials() {
  for device in flannel.1 flannel-v6.1; do
    if grep -qx "$device HACTL-NODES closed" "$CNI_CONFIG.guard" 2>/dev/null; then : >"$STATE_DIR/tried.$device"; fi
  done
}

# guard runs beside flanneld, so that neither an error nor a held lock stops that. Its first pass closes the port
# before flanneld opens it. It then looks for other peers each second, and for lost rules every ten seconds.
guard() {
  set +eu
  flanneld=$*
  recall_trials
  rm -f "$STATE_DIR"/written.* "$STATE_DIR"/peers.*
  due=0 running=0
  while kill -0 $$ 2>/dev/null; do
    [ ! -s "$STATE_DIR/subnet.env" ] || running=$((running + 1))
    [ $running -lt 4 ] || has_settled=true # flanneld adds its peers just after it has written that file
    now=$(for device in flannel.1 flannel-v6.1; do [ ! -e "$NET_DIR/$device" ] || bridge fdb show dev $device 2>&1; done)
    if [ "$now" != "$before" ] || [ $running = 1 ] || [ $running = 3 ]; then
      guard_once
      due=1 # a peer's route comes after its forwarding entry
    elif [ $due = 0 ]; then
      guard_once
      due=10
    fi
    before=$now
    due=$((due - 1))
    sleep 1
  done
}

