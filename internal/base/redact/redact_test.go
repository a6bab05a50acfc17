package redact

import (
	"context"
	"errors"
	"net/url"
	"strings"
	"testing"
)

func TestURLShowsOnlyTheOrigin(t *testing.T) {
	for address, want := range map[string]string{
		"":                            "",
		"http://127.0.0.1:8332":       "http://127.0.0.1:8332",
		"http://127.0.0.1:8332/":      "http://127.0.0.1:8332/",
		"https://node.example/KEY":    "https://node.example/[hidden]",
		"https://node.example?k=KEY":  "https://node.example/[hidden]",
		"https://node.example#KEY":    "https://node.example/[hidden]",
		"https://me:KEY@node.example": "https://node.example/[hidden]",
		"https://me:12/34@node":       "[hidden]",
		"https://me:a@KEY/b@node":     "[hidden]",
		"me:KEY@node.example":         "[hidden]",
		"https://node.example/%zzKEY": "[hidden]",
	} {
		if got := URL(address); got != want {
			t.Errorf("URL(%q) = %q, want %q", address, got, want)
		}
	}
}

func TestTextHidesSecretsAndIsSafeToLog(t *testing.T) {
	u, err := url.Parse("https://node.example/v1/path%20key?token=query%2Bkey&bare-key")
	if err != nil {
		t.Fatal(err)
	}
	secrets := append(InURL(u), `pass"word`, "bare-key-longer")
	long := strings.Repeat("x", maxText-7)
	for text, want := range map[string]string{
		"POST " + u.RequestURI():  "POST /v1/[hidden]?[hidden]=[hidden]&[hidden]",
		"path key, query+key":     "[hidden], [hidden]",
		`pass"word "pass\"word"`:  `[hidden] "[hidden]"`,
		"bare-key-longer":         "[hidden]",
		"one\nline\x1b[0m\xff":    "one line�[0m�",
		long + "bare-key and all": long + "[hid...",
	} {
		if got := secrets.Text(text); got != want {
			t.Errorf("Text(%q) = %q, want %q", text, got, want)
		}
	}
}

func TestErrorDropsTheURLAndKeepsTheCause(t *testing.T) {
	err := Secrets{}.Error(&url.Error{Op: "Post", URL: "http://node.example/k", Err: context.DeadlineExceeded})
	if !errors.Is(err, context.DeadlineExceeded) || err.Error() != context.DeadlineExceeded.Error() {
		t.Errorf("Error = %q, want %q", err, context.DeadlineExceeded)
	}
}
