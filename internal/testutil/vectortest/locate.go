package vectortest

import (
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
)

const variable = "FROSTFED_VECTORS"

// shippedSet is the only set whose default is official, because a dependency includes it.
const shippedSet = "bip340"

// A set is a group of files that are published together.
type set struct {
	name     string   // first element of the file names in tests, and a directory that may contain the set
	upstream []string // directories that contain the set in its upstream repositories; nil if it is only ours
	files    []string
}

var sets = []set{
	{"bip328", []string{"bip-0328"}, []string{"vectors.json"}},
	{"bip340", []string{"bip-0340"}, []string{"test-vectors.csv"}},
	{"bip341", []string{"bip-0341"}, []string{"wallet-test-vectors.json"}},
	{"bip374", []string{"bip-0374"}, []string{"test_vectors_generate_proof.csv", "test_vectors_verify_proof.csv"}},
	{"bip445", []string{"bip-0445/python/vectors", "python/vectors"}, []string{
		"det_sign_vectors.json", "nonce_agg_vectors.json", "nonce_gen_vectors.json", "sig_agg_vectors.json",
		"sign_verify_vectors.json", "threshold_info_vectors.json", "tweak_vectors.json",
	}},
	{"chilldkg", []string{"bip-chilldkg/vectors", "vectors"}, []string{
		"coordinator_finalize_vectors.json", "coordinator_investigate_vectors.json", "coordinator_step1_vectors.json",
		"hostpubkey_gen_vectors.json", "params_hash_vectors.json", "participant_finalize_vectors.json",
		"participant_investigate_vectors.json", "participant_step1_vectors.json", "participant_step2_vectors.json",
		"recover_vectors.json",
	}},
	{"chilldkg", nil, []string{"session_vectors.json"}}, // a separate set, because upstream has no such file
	{"complaint", nil, []string{"complaint_vectors.json"}},
}

// dir returns the directory under root that contains at least one of the set's files, or "" if there is none.
func (s set) dir(root string) string {
	for _, sub := range append([]string{s.name}, s.upstream...) {
		dir := filepath.Join(root, filepath.FromSlash(sub))
		if slices.ContainsFunc(s.files, func(file string) bool { return exists(filepath.Join(dir, file)) }) {
			return dir
		}
	}
	return ""
}

// locate returns the path of the named file under root, or "" if root is empty or the file has no official version. A
// relative root is resolved against the module root, because each package's tests run in a different directory.
//
// A missing file is an error, because falling back to the default would print "ok" for vectors that never ran.
func locate(root, name string) (string, error) {
	base := path.Base(name)
	i := slices.IndexFunc(sets, func(s set) bool { return s.name == path.Dir(name) && slices.Contains(s.files, base) })
	if i < 0 {
		return "", fmt.Errorf("%s belongs to no set; add it to the table in package vectortest", name)
	}

	if root == "" || sets[i].upstream == nil {
		return "", nil
	}
	if !filepath.IsAbs(root) {
		module, err := moduleRoot()
		if err != nil {
			return "", err
		}
		root = filepath.Join(module, root)
	}
	if _, err := os.Stat(root); err != nil {
		return "", err
	}

	dir := sets[i].dir(root)
	if dir == "" {
		return "", fmt.Errorf("the official set %s is missing; see docs/security/vectors.md", sets[i].name)
	}
	file := filepath.Join(dir, base)
	if !exists(file) {
		return "", fmt.Errorf("%s holds a part of set %s but not %s; is it another version of the draft?",
			dir, sets[i].name, base)
	}
	return file, nil
}

func moduleRoot() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for !exists(filepath.Join(dir, "go.mod")) {
		parent := filepath.Dir(dir)
		if parent == dir {
			return "", errors.New("no go.mod above the working directory; use an absolute path")
		}
		dir = parent
	}
	return dir, nil
}

func exists(file string) bool {
	_, err := os.Stat(file)
	return err == nil
}
