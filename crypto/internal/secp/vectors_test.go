//go:build !toygroup && !exponents

package secp

import (
	"bytes"
	"encoding/csv"
	"encoding/hex"
	"path/filepath"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/vectortest"
)

// rows returns the records of a CSV vector file by column name.
func rows(t *testing.T, data []byte) []map[string]string {
	t.Helper()
	records, err := csv.NewReader(bytes.NewReader(data)).ReadAll()
	if err != nil || len(records) == 0 {
		t.Fatalf("read %d records of CSV: %v", len(records), err)
	}
	var out []map[string]string
	for _, r := range records[1:] {
		m := make(map[string]string)
		for i, column := range records[0] {
			m[column] = r[i]
		}
		out = append(out, m)
	}
	return out
}

func unhex(t *testing.T, s string) []byte {
	t.Helper()
	b, err := hex.DecodeString(s)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// TestBIP340Vectors runs the official vectors, which ship in the module secp256k1-voi.
func TestBIP340Vectors(t *testing.T) {
	const file = "bip340/test-vectors.csv"
	data, ok := vectortest.External(t, file)
	if !ok {
		dir := vectortest.PackageDir(t, "gitlab.com/yawning/secp256k1-voi")
		shipped := filepath.Join(dir, "secec", "bitcoin", "testdata", "bip-0340-test-vectors.csv")
		data = vectortest.Pinned(t, shipped, "34c9d1d9c3a88d524bc80778540dc43f8306ec249a7485293063c376db851c2d")
	}

	ran := 0
	for _, v := range rows(t, data) {
		name := "#" + v["index"] + " " + v["comment"]
		pub := unhex(t, v["public key"])
		msg := unhex(t, v["message"])
		sig := unhex(t, v["signature"])
		if got, want := BIP340.Verify(pub, msg, sig), v["verification result"] == "TRUE"; got != want {
			t.Errorf("%s: valid = %v, want %v", name, got, want)
		}

		if v["secret key"] != "" {
			d, err := ParseScalarNonZero(unhex(t, v["secret key"]))
			if err != nil {
				t.Fatalf("%s: parsing the secret key: %v", name, err)
			}
			got, err := BIP340.Sign(d, msg, [32]byte(unhex(t, v["aux_rand"])))
			if err != nil || !bytes.Equal(got[:], sig) {
				t.Errorf("%s: signature is %x (%v), want %x", name, got, err, sig)
			}
			if x := SecretBaseMul(d).X(); !bytes.Equal(x[:], pub) {
				t.Errorf("%s: public key is %x, want %x", name, x, pub)
			}
		}
		ran++
	}
	vectortest.Count(t, file, ran, 19)
}

func optionalMessage(t *testing.T, s string) *[32]byte {
	if s == "" {
		return nil
	}
	m := [32]byte(unhex(t, s))
	return &m
}

// vectorPoint reads a column that holds a compressed point or the word INFINITY.
func vectorPoint(t *testing.T, row map[string]string, column string) Point {
	t.Helper()
	if row[column] == "INFINITY" {
		return Infinity()
	}
	p, err := ParsePointOrInfinity(unhex(t, row[column]))
	if err != nil {
		t.Fatalf("vector #%s: parsing the point in column %s: %v", row["index"], column, err)
	}
	return p
}

// TestBIP374GenerateVectors and TestBIP374VerifyVectors run stored answers for inputs of our own by default. The
// files have the columns of the official files, which FROSTFED_VECTORS selects.
func TestBIP374GenerateVectors(t *testing.T) {
	const file = "bip374/test_vectors_generate_proof.csv"
	data := vectortest.Read(t, file, "2bd51cb4e89f80ded6929d582b085972f37d9487c6a1ebc0ed6bbdfb2b780b28")
	ran := 0
	for _, v := range rows(t, data) {
		ran++
		a, err := ParseScalar(unhex(t, v["scalar_a"]))
		var proof [64]byte
		if err == nil {
			B, G := vectorPoint(t, v, "point_B"), vectorPoint(t, v, "point_G")
			proof, _, _, err = dleqProve(a, B, [32]byte(unhex(t, v["auxrand_r"])), optionalMessage(t, v["message"]), G)
		}
		if v["result_proof"] == "INVALID" {
			if err == nil {
				t.Errorf("#%s %s: got a proof, want an error", v["index"], v["comment"])
			}
		} else if err != nil || !bytes.Equal(proof[:], unhex(t, v["result_proof"])) {
			t.Errorf("#%s %s: proof is %x (%v), want %s", v["index"], v["comment"], proof, err, v["result_proof"])
		}
	}
	vectortest.Count(t, file, ran, 10)
}

func TestBIP374VerifyVectors(t *testing.T) {
	const file = "bip374/test_vectors_verify_proof.csv"
	data := vectortest.Read(t, file, "e69e284883e66a083756d241705b6c2c4e3a2c35d9dd61d85abadb240f89c3b0")
	ran := 0
	for _, v := range rows(t, data) {
		ran++
		var p [4]Point
		for i, column := range []string{"point_G", "point_A", "point_B", "point_C"} {
			p[i] = vectorPoint(t, v, column)
		}
		got := dleqVerify(p[1], p[2], p[3], unhex(t, v["proof"]), optionalMessage(t, v["message"]), p[0])
		if want := v["result_success"] == "TRUE"; got != want {
			t.Errorf("#%s %s: valid = %v, want %v", v["index"], v["comment"], got, want)
		}
	}
	vectortest.Count(t, file, ran, 18)
}
