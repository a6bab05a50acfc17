#!/bin/sh
# A running member is left alone: its operator decides when to restart it.
set -e
if command -v systemd-sysusers >/dev/null; then
	systemd-sysusers frostfed.conf
	systemd-tmpfiles --create frostfed.conf
fi
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload
fi
