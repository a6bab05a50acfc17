package daemon

import "io/fs"

// unitDir is the data directory in deploy/frostfed.service.
const unitDir = "/var/lib/frostfed/member"

// StartCommand returns a systemctl command if dir is the systemd unit's data directory and the unit is installed in the
// file system root. Otherwise, it returns fallback. A daemon started by hand isn't confined, and won't come back after
// a reboot.
func StartCommand(root fs.FS, dir, fallback string) string {
	if dir != unitDir {
		return fallback
	}
	for _, units := range []string{"etc/systemd/system", "usr/lib/systemd/system"} {
		if _, err := fs.Stat(root, units+"/frostfed.service"); err == nil {
			return "sudo systemctl enable --now frostfed"
		}
	}
	return fallback
}
