//go:build unix

package daemon

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func TestPreflightWarnsAboutProgramsThatCannotStart(t *testing.T) {
	warnings := map[string]string{
		"#!/bin/sh\nexit 1\n":          "",
		"#! /bin/sh -e":                "",
		"#!/usr/bin/env sh\n":          "",
		"#!/usr/bin/env -S sh -e\n":    "",
		"\x7fELF\x00":                  "",
		"":                             "must start with a #! line",
		"exit 1\n":                     "must start with a #! line",
		"#!/bin/sh\r\nexit 1\r\n":      "Windows line endings",
		"#!/usr/bin/env sh\r\n":        "Windows line endings",
		"\ufeff#!/bin/sh\n":            "byte order mark",
		"#!/missing/python\n":          "/missing/python",
		"#!/usr/bin/env no-python-9\n": "no-python-9",
	}

	for script, want := range warnings {
		path := filepath.Join(t.TempDir(), "program")
		must.Do(t, os.WriteFile(path, []byte(script), 0o700))
		var f config.File
		f.Policy.Validator = []string{path}
		f.Pool.Command = path

		got := missingPrograms(f)

		if want == "" && len(got) > 0 {
			t.Errorf("%q: got %v, want no warning", script, got)
		}
		if want != "" && (len(got) != 2 || !strings.Contains(got[0].Error(), want)) {
			t.Errorf("%q: got %v, want a warning about %q for each setting", script, got, want)
		}
	}
}

func TestPreflightRefusesASocketPathThatIsTooLong(t *testing.T) {
	dir := filepath.Join(t.TempDir(), strings.Repeat("x", 100))
	must.Do(t, os.Mkdir(dir, 0o700))
	must.Do(t, config.Default("").Write(dir))

	_, err := Preflight(dir, func(*config.File) {})

	if err == nil || !strings.Contains(err.Error(), "socket path") {
		t.Errorf("got %v, want an error about the socket path", err)
	}
}
