package setup

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"

	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/cmd/node/internal/daemon"
	"github.com/frostfed/frostfed/internal/member/peering"
)

// newFile returns the configuration of a new node.
func (f initFlags) newFile() config.File {
	file := config.Default("")
	f.apply(&file)
	return file
}

// apply changes the settings whose flags were given.
func (f initFlags) apply(file *config.File) {
	f.applyChain(file)

	// A node behind a proxy doesn't listen, so one whose proxy is removed has to start.
	if f.proxy != "" {
		file.Listen = []string{}
	} else if f.isGiven("port") || (f.isGiven("proxy") && len(file.Listen) == 0) {
		file.Listen = peering.ListenOn(f.port)
	}
	setIf(f.isGiven("proxy"), &file.Proxy.Address, f.proxy)
	setIf(f.isGiven("listen"), &file.Listen, withoutEmpty(f.listen))
	setIf(f.isGiven("announce"), &file.Announce, withoutEmpty(f.announce))
	setIf(f.isGiven("seed"), &file.Seeds, withoutEmpty(f.seeds))
	setIf(f.isGiven(publicNetworkFlag), &file.PublicNetwork, f.consent)
	setIf(f.isGiven("lan"), &file.LAN, f.lan)
	setIf(f.isGiven("metrics"), &file.API.Metrics, f.metrics)
	file.Expand()
}

// applyChain is the part of apply that handles the Bitcoin network and node.
func (f initFlags) applyChain(file *config.File) {
	old := *file
	c := &file.Chain
	if f.network != "" || f.isGiven("network") {
		file.SetNetwork(f.network)
	}
	defaultURL := config.Default(file.Network).Chain.URL
	setIf(f.isGiven("chain-url"), &c.URL, cmp.Or(f.chain.URL, defaultURL))

	// The default cookie is the password for this user's own Bitcoin Core, so it must not follow to a different URL.
	hadDefaultURL := old.Chain.URL == config.Default(old.Network).Chain.URL
	if c.URL != old.Chain.URL && hadDefaultURL && c.CookieFile == daemon.UsualCookie(f.home, old.Network) {
		c.CookieFile = ""
	}

	// Choosing one way to authenticate turns off the other. Otherwise, an old cookie would override a new password.
	if f.chain.CookieFile != "" {
		c.User = ""
		c.PasswordFile = ""
	} else if f.chain.User != "" || f.chain.PasswordFile != "" {
		c.CookieFile = ""
	}
	setIf(f.isGiven("chain-cookie-file"), &c.CookieFile, absolute(f.chain.CookieFile))
	setIf(f.isGiven("chain-user"), &c.User, f.chain.User)
	setIf(f.isGiven("chain-password-file"), &c.PasswordFile, absolute(f.chain.PasswordFile))
	setIf(f.isGiven("chain-cert-file"), &c.CertFile, absolute(f.chain.CertFile))

	movedToDefault := c.URL != old.Chain.URL && c.URL == defaultURL && f.chain.URL == ""
	hasLogin := c.CookieFile != "" || c.User != "" || c.PasswordFile != ""
	if file.Network != "" && movedToDefault && !hasLogin {
		c.CookieFile = daemon.UsualCookie(f.home, file.Network)
	}
}

func setIf[T any](isGiven bool, setting *T, value T) {
	if isGiven {
		*setting = value
	}
}

// withoutEmpty drops empty values from a repeatable flag, so that passing "" clears the list.
func withoutEmpty(values []string) []string {
	return slices.DeleteFunc(slices.Clone(values), func(value string) bool { return value == "" })
}

// absolute makes a path absolute, since the daemon may start in a different directory. It leaves a path that starts
// with a tilde alone, so that config validation can explain the mistake.
func absolute(path string) string {
	full, err := filepath.Abs(path)
	if err != nil || path == "" || strings.HasPrefix(path, "~") {
		return path
	}
	return full
}
