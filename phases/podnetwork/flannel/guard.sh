# VXLAN has no authentication, and the kernel listens on all addresses. These functions drop its port for all
# but private and shared ones. The table mangle comes before any firewall's own rules, and RETURN leaves the
# verdict to those. The package internal/vxlanguard reads the chain and the record.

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
  set -- /sys/class/net/flannel-v6.1/lower_*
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
  if [ ! -e "/sys/class/net/$1" ]; then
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

# close_port adds the whole chain in one transaction, so that it never drops what must stay open.
close_port() {
  hook="-I $jump"
  $1 -w -t mangle -C $jump 2>/dev/null && hook=
  {
    echo '*mangle'
    echo ':HACTL-VXLAN - [0:0]'
    for range in $2; do echo "-A HACTL-VXLAN -d $range -j RETURN"; done
    echo '-A HACTL-VXLAN -j DROP'
    echo "$hook"
    echo COMMIT
  } | "$1-restore" -w --noflush
}

open_port() {
  $1 -w -t mangle -F HACTL-VXLAN 2>/dev/null || return 0
  $1 -w -t mangle -D $jump
  $1 -w -t mangle -X HACTL-VXLAN
}

# guard_family takes the variant of iptables, flannel's device and the open ranges. It prints a line of the record.
guard_family() {
  address=$(announced "$2")
  state=open
  if [ "$CLOSE_PUBLIC_VXLAN" != true ] || port_is_shared; then
    echo "$1: 8472/udp stays open: the rule is switched off, or another tunnel uses that port" >&2
  elif [ "$address" = none ] || is_private "$address"; then
    state=closed
  else
    echo "$1: 8472/udp stays open: the address of $2 is $address" >&2
  fi
  if [ $state = open ]; then
    open_port "$1" >&2
  elif ! close_port "$1" "$3" >&2; then
    echo "$1: could not close 8472/udp on public addresses" >&2
  fi
  case $($1 --version 2>/dev/null) in
    *nf_tables*) echo "$1-nft $state" ;;
    *legacy*) echo "$1-legacy $state" ;;
    *) echo "$1 $state" ;;
  esac
}

guard_families() {
  guard_family iptables flannel.1 "10.0.0.0/8 172.16.0.0/12 192.168.0.0/16 100.64.0.0/10 169.254.0.0/16 127.0.0.0/8"
  guard_family ip6tables flannel-v6.1 "fc00::/7 fe80::/10 ::1/128"
}

# guard runs beside flanneld, so that neither an error nor a held lock stops that. Its first pass closes the port
# before flanneld opens it, and the second one knows which addresses flanneld has chosen.
guard() {
  set +eu
  flanneld=$*
  jump='INPUT -p udp --dport 8472 -j HACTL-VXLAN'
  true >"$CNI_CONFIG.guard"
  guard_families >/dev/null
  until [ -s "$STATE_DIR/subnet.env" ]; do sleep 0.2; done
  record=$(guard_families)
  echo "$record" >"$CNI_CONFIG.guard"
}

