package deploy

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// systemd247 lists the directives that we've checked with Debian 11's systemd, the oldest that the install guide
// allows. Before adding one, or a new kind of value, run that version's 'systemd-analyze verify' on the unit.
var systemd247 = strings.Fields(`
	After CapabilityBoundingSet ConditionPathExists Description DynamicUser EnvironmentFile ExecReload ExecStart
	ExecStartPost ExecStopPost KillMode LimitCORE LimitNOFILE LoadCredential LockPersonality MemoryDenyWriteExecute
	MemorySwapMax NoNewPrivileges OOMPolicy PartOf PrivateDevices PrivateTmp ProtectClock ProtectControlGroups
	ProtectHome ProtectHostname ProtectKernelLogs ProtectKernelModules ProtectKernelTunables ProtectProc ProtectSystem
	RemoveIPC Restart RestartPreventExitStatus RestartSec RestrictAddressFamilies RestrictNamespaces RestrictRealtime
	RestrictSUIDSGID StartLimitIntervalSec StateDirectory StateDirectoryMode SystemCallArchitectures
	SystemCallErrorNumber SystemCallFilter TimeoutStartSec TimeoutStopSec Type UMask User WantedBy Wants WatchdogSec`)

func TestUnitsWorkWithTheOldestSystemd(t *testing.T) {
	directive := regexp.MustCompile(`(?m)^(\w+)=(.*)$`)
	for _, path := range []string{"frostfed.service", "frostfed-watchtower.service", "container/frostfed.service"} {
		unit, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}

		for _, line := range directive.FindAllStringSubmatch(string(unit), -1) {
			if !slices.Contains(systemd247, line[1]) {
				t.Errorf("%s: %s hasn't been checked with systemd 247", path, line[1])
			}
			if strings.Contains(line[2], "%") { // for example, %d needs version 251
				t.Errorf("%s: %s has a specifier that hasn't been checked with systemd 247", path, line[0])
			}
		}
	}
}
