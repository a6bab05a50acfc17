// Package config reads, checks and writes config.toml, the settings of the daemon in a member's data folder.
//
// The file holds only this member's own choices. Its name is on its card, and the rules that all members share are in
// the charter. Table [File.Settings] gives the default and the description of each key; the comments in the file, the
// reference page, the environment variables and reloading all follow from that table.
package config

import (
	"log/slog"
	"path/filepath"
)

// Name is the name of the file in a data folder.
const Name = "config.toml"

// Path returns the path of the file in a data folder.
func Path(dir string) string { return filepath.Join(dir, Name) }

// A File holds all settings. Begin with [Default] or [Load]. [File.Settings] describes the fields.
type File struct {
	Network string `toml:"network"`

	Listen        []string `toml:"listen"`
	Announce      []string `toml:"announce"`
	Seeds         []string `toml:"seeds"`
	PublicNetwork Consent  `toml:"public_network"`
	Reachability  string   `toml:"reachability"`
	QUIC          bool     `toml:"quic"`
	LAN           bool     `toml:"lan"`
	PortMapping   bool     `toml:"port_mapping"`
	Relay         bool     `toml:"relay"`

	RecoveryCopy string `toml:"recovery_copy"`

	Metrics  string `toml:"metrics"`
	LogLevel string `toml:"log_level"`

	Proxy     Proxy     `toml:"proxy"`
	WebSocket WebSocket `toml:"websocket"`

	API    API    `toml:"api"`
	Chain  Chain  `toml:"chain"`
	Policy Policy `toml:"policy"`
	Pool   Pool   `toml:"pool"`
}

// API says where the API is served, in addition to the socket that has all rights.
type API struct {
	Listen   string   `toml:"listen"`
	Page     string   `toml:"page"`
	Hosts    []string `toml:"hosts"`
	CertFile string   `toml:"cert_file"`
	KeyFile  string   `toml:"key_file"`
}

// Chain names this member's Bitcoin node.
type Chain struct {
	URL          string `toml:"url"`
	CookieFile   string `toml:"cookie_file"`
	User         string `toml:"user"`
	PasswordFile string `toml:"password_file"`
	CertFile     string `toml:"cert_file"`
	PollSeconds  int    `toml:"poll_seconds"`
}

// Policy holds the rules by which this member approves spends and requests to sign.
type Policy struct {
	FeeMax     int64    `toml:"fee_max"`
	PayeeLimit Amount   `toml:"payee_limit"`
	SpendLimit Amount   `toml:"spend_limit"`
	DailyLimit Amount   `toml:"daily_limit"`
	FeeLimit   Amount   `toml:"fee_limit"`
	AllowList  []string `toml:"allow_list"`

	External        []string `toml:"external"`
	ExternalStays   bool     `toml:"external_stays"`
	ExternalSpends  bool     `toml:"external_spends"`
	ExternalTimeout int      `toml:"external_timeout"`
}

var logLevels = map[string]slog.Level{
	"debug": slog.LevelDebug, "info": slog.LevelInfo, "warn": slog.LevelWarn, "error": slog.LevelError,
}

// Level returns the value of log_level in a valid file.
func (f File) Level() slog.Level { return logLevels[f.LogLevel] }
