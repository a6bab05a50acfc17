package main

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
)

// An answer is the pool's response to a member. It specifies how the reward of a block is divided.
type answer struct {
	Version int               `json:"version"`
	Block   string            `json:"block,omitempty"` // empty until a block is found
	Fees    []output          `json:"fees,omitempty"`
	Weights map[string]uint64 `json:"weights"`
}

// A weightsFolder holds the file ID.template for each template, and the file HASH.json for each block that was found.
//
// The weights are saved with the template and never computed again, because shares keep arriving: weights from a moment
// later would not be the weights of the coinbase. A real pool deletes the templates of a height once the chain has
// moved on.
type weightsFolder string

// save stores the answer for a template, and returns the template's ID.
func (f weightsFolder) save(a answer) (string, error) {
	text, err := json.Marshal(a)
	if err != nil {
		return "", err
	}
	hash := sha256.Sum256(text)
	id := hex.EncodeToString(hash[:])
	return id, f.write(id+".template", text)
}

// publish makes the answer of a template the answer for a block.
func (f weightsFolder) publish(template, block string) error {
	if !isHash(template) || !isHash(block) {
		return errors.New("the template's ID and the block's hash have 64 hex digits each")
	}
	text, err := os.ReadFile(filepath.Join(string(f), template+".template"))
	if err != nil {
		return fmt.Errorf("read the template: %w", err)
	}
	var a answer
	if err := json.Unmarshal(text, &a); err != nil {
		return fmt.Errorf("read the template: %w", err)
	}
	a.Block = block
	if text, err = json.Marshal(a); err != nil {
		return err
	}
	return f.write(block+".json", text)
}

// write gives a file its name only when the file is complete, so that no member reads half of it.
func (f weightsFolder) write(name string, text []byte) error {
	if err := os.MkdirAll(string(f), 0o755); err != nil {
		return err
	}
	path := filepath.Join(string(f), name)
	if err := os.WriteFile(path+".new", text, 0o644); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}

// handler serves the answer for each block. The status 404 tells a member to ask again later.
func (f weightsFolder) handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /weights/{block}", func(w http.ResponseWriter, r *http.Request) {
		if block := r.PathValue("block"); isHash(block) {
			http.ServeFile(w, r, filepath.Join(string(f), block+".json"))
		} else {
			http.Error(w, "a block's hash has 64 hex digits", http.StatusBadRequest)
		}
	})
	return mux
}

func isHash(text string) bool {
	hash, err := hex.DecodeString(text)
	return err == nil && len(hash) == sha256.Size
}
