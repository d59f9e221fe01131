#!/bin/sh
# Prints the PATH of the user who has called sudo, which replaces it for the command. It prints
# nothing if no ancestor of this process is sudo.
pid=$$
while [ "${pid:-0}" -gt 1 ] && [ -r "/proc/$pid/status" ]; do
	case $(cat "/proc/$pid/comm") in
	sudo | sudo-rs | sudo.ws)
		tr '\0' '\n' <"/proc/$pid/environ" | sed -n 's/^PATH=//p'
		exit
		;;
	esac
	pid=$(sed -n 's/^PPid:\t//p' "/proc/$pid/status")
done
