# Makes the virtual machine a developer's laptop. Standard input is an archive of the checkout.
set -eu
useradd -m -s /bin/bash dev
chmod 700 /home/dev
# As with sudo -E, root's commands get the user's home.
printf 'dev ALL=(ALL) NOPASSWD: ALL\nDefaults env_keep += HOME\n' >/etc/sudoers.d/dev
iptables -P FORWARD DROP
cd /home/dev
mkdir hactl sdk
tar -xC hactl

# An emulator is too slow to compile, so this go runs programs that are built already. Like the real
# one, it writes into the home directory, and only the user's PATH has it.
cat >sdk/go <<'END'
#!/bin/sh
mkdir -p "$HOME/.cache/go-build"
case "$1 $2" in
"env GOOS") echo linux amd64 ;;
"env GOFLAGS") ;;
"run ./e2e/"*) program=bin/${2##*/}; shift 2; exec "$program" "$@" ;;
*) exit 2 ;;
esac
END
chmod 755 sdk/go
echo 'PATH=$HOME/sdk:$PATH; umask 077; cd hactl' >>.profile
chown -R dev: .
