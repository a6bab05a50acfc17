package model

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols"
)

var heavy = flag.Bool("heavy", false, "at level long, also run the search that needs 4.5 GB and 15 minutes")

// verdicts maps the text of an assertion in Spin's report to the property that it checks.
var verdicts = []struct{ text, broken string }{
	{"(b==", "totality"},
	{"deliv[e]", "agreement"},
	{"(v==1)", "validity"},
}

// row is one search.
type row struct {
	what  string
	flags string // flags for spin
	cc    string // extra compiler flags
	// broken is the property that must fail. If it's empty, all checked properties must hold.
	broken string
	// states is the expected size of a search in which all properties hold. It's checked because they would also hold
	// in a model that is stuck.
	states int
	// Heavy rows need a lot of time or memory. Quick rows take seconds.
	heavy, quick bool
}

var rows = []row{
	{what: "point to point, Byzantine dealer", flags: "-DDIRECT", states: 1358474},
	{what: "point to point, honest dealer", flags: "-DDIRECT -DDEALER=0", quick: true, states: 151434},
	{what: "the same without reductions of the model", flags: "-DDIRECT -DDEALER=0 -DNOREDUCE", states: 2304370},
	{what: "overlay, two routes, Byzantine dealer", flags: "", states: 8948086},
	{what: "overlay, two routes, honest dealer", flags: "-DDEALER=0", states: 1829128},
	{
		what:   "overlay, two routes, two relay steps, honest dealer",
		flags:  "-DDEALER=0 -DHOPS=2",
		cc:     "-DHC4",
		heavy:  true,
		states: 101178330,
	},
	{what: "overlay, one route, through the Byzantine forwarder: safety", flags: "-DKAPPA=1 -DNOTOT", states: 645728},
	{what: "the same, honest dealer: safety", flags: "-DKAPPA=1 -DDEALER=0 -DNOTOT", states: 75718},
	{what: "overlay, one route: totality", flags: "-DKAPPA=1", broken: "totality"},
	{what: "no end-to-end authentication, two routes: safety", flags: "-DAUTH=0 -DNOTOT", broken: "agreement"},
	{what: "the same, honest dealer: safety", flags: "-DAUTH=0 -DDEALER=0 -DNOTOT", broken: "agreement"},
	{what: "frames of an earlier broadcast count: safety", flags: "-DSTALE -DDEALER=0 -DNOTOT", broken: "agreement"},
	{
		what:   "no replay window, messages counted, not senders: safety",
		flags:  "-DCOUNTDUP -DNOTOT -DKAPPA=1 -DNOVOTES",
		broken: "agreement",
	},
	{what: "n = 3, f = 1", flags: "-DH=2", broken: "totality", quick: true},
	{what: "n = 3, f = 1: safety", flags: "-DH=2 -DNOTOT", states: 4022},
	{what: "ECHO quorum one too small", flags: "-DECHOQ=2", broken: "totality"},
	{what: "READY after one READY", flags: "-DREADYA=1", broken: "totality"},
	{what: "READY after three READYs", flags: "-DREADYA=3", broken: "totality"},
	{what: "deliver after two READYs", flags: "-DREADYD=2", broken: "totality"},
	{what: "deliver after one READY", flags: "-DREADYD=1", broken: "agreement"},
}

// result is Spin's result for a row.
type result struct {
	states int
	broken string
}

// TestModel runs the search for each row, and compares the verdict and the state count.
func TestModel(t *testing.T) {
	needSpin(t)
	t.Run("rows", func(t *testing.T) {
		for _, r := range rows {
			if (!r.quick && !level.AtLeast(level.Long)) || (r.heavy && !*heavy) {
				// Its switches select text that no other row may parse. With -I, Spin stops after parsing.
				spin(t, t.TempDir(), r.flags+" -I")
				continue
			}
			t.Run(r.what, func(t *testing.T) {
				if !r.heavy {
					t.Parallel()
				}

				res := search(t, t.TempDir(), r.flags, r.cc, false)
				t.Logf("%d states, %q", res.states, res.broken)
				if res.broken != r.broken {
					t.Errorf("%s: %q broken, want %q", r.flags, res.broken, r.broken)
				}
				if r.broken == "" && res.states != r.states {
					t.Errorf("%s: %d states, want %d", r.flags, res.states, r.states)
				}
			})
		}
	})
}

// TestProjection compares what honest members can do over an overlay with what they can do point to point. It compares
// the sets of reachable (echoed, READY sent, delivered) tuples, and the subsets in which a run can end.
func TestProjection(t *testing.T) {
	level.Need(t, level.Long)
	needSpin(t)
	dealers := []struct{ name, flags string }{{"honest dealer", "-DDEALER=0 "}, {"Byzantine dealer", ""}}
	for _, d := range dealers {
		t.Run(d.name, func(t *testing.T) {
			t.Parallel()
			project := func(flags string) (reached, ends []string) {
				dir := t.TempDir()
				search(t, dir, d.flags+flags+" -DPROJ", "", true)
				return projection(t, dir)
			}

			direct, directEnds := project("-DDIRECT")
			one, oneEnds := project("-DKAPPA=1")
			if len(direct) < 50 || len(directEnds) == 0 {
				t.Errorf("%d reachable, %d ends: the projection is broken", len(direct), len(directEnds))
			}

			two, twoEnds := project("-DKAPPA=2")
			if !slices.Equal(direct, two) || !slices.Equal(directEnds, twoEnds) {
				t.Errorf("two routes: %d reachable, %d ends; point to point: %d, %d",
					len(two), len(twoEnds), len(direct), len(directEnds))
			}
			if !slices.Equal(direct, one) {
				t.Errorf("one route: %d reachable, point to point %d", len(one), len(direct))
			}
			// A forwarder on the only route can stop everything at any moment.
			if !slices.Equal(oneEnds, one) {
				t.Errorf("one route: %d ends of %d reachable", len(oneEnds), len(one))
			}
		})
	}
}

// TestQuorums checks that the model's quorums are those of the code.
func TestQuorums(t *testing.T) {
	const n, f = 4, 1
	if got, want := protocols.EchoQuorum(n), (n+f)/2+1; got != want {
		t.Errorf("EchoQuorum(%d) = %d, want %d", n, got, want)
	}
	if got, want := protocols.ReadyAmplification(n), f+1; got != want {
		t.Errorf("ReadyAmplification(%d) = %d, want %d", n, got, want)
	}
	if got, want := protocols.DeliveryQuorum(n), 2*f+1; got != want {
		t.Errorf("DeliveryQuorum(%d) = %d, want %d", n, got, want)
	}

	source, err := os.ReadFile("bracha.pml")
	if err != nil {
		t.Fatal(err)
	}
	for _, define := range []string{"#define ECHOQ ((NM+FF)/2+1)", "#define READYA (FF+1)", "#define READYD (2*FF+1)"} {
		if !strings.Contains(string(source), define) {
			t.Errorf("bracha.pml does not contain %s", define)
		}
	}
}

func needSpin(t *testing.T) {
	t.Helper()
	level.Need(t, level.CI)
	for tool, pkg := range map[string]string{"spin": "spin", "cc": "gcc"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("%s is not installed, so the model is NOT checked (Debian: apt install %s)", tool, pkg)
		}
	}
}

var (
	statesLine    = regexp.MustCompile(`(?m)^ *([0-9.e+]+) states, stored`)
	assertionLine = regexp.MustCompile(`assertion violated (.*) \(at depth`)
	// Any of these messages means that the search was incomplete.
	incomplete = regexp.MustCompile(`(?i)max search depth too small|out of memory|reached -DMEMLIM|` +
		`hash-array too small|VECTORSZ is too small|truncated`)
)

// search builds and runs the verifier in dir.
func search(t *testing.T, dir, flags, cc string, all bool) result {
	t.Helper()
	spin(t, dir, flags+" -a")

	// Below level long the searches are short, so an optimizing compiler would cost more than it saves.
	optimization := level.Pick("-O0", "-O0", "-O2")
	args := append([]string{optimization, "-w", "-DSAFETY", "-DVECTORSZ=2048", "-DMEMLIM=8000", "-o", "pan", "pan.c"},
		strings.Fields(cc)...)
	if cc == "" {
		args = append(args, "-DCOLLAPSE")
	}
	command(t, dir, "cc", args...)

	pan := []string{"-m200000", "-w22"}
	if all {
		pan = append(pan, "-c0")
	}
	out := command(t, dir, "./pan", pan...)
	if what := incomplete.FindString(out); what != "" {
		t.Fatalf("the search was incomplete: %s", what)
	}

	var res result
	m := statesLine.FindStringSubmatch(out)
	if m == nil {
		t.Fatalf("no state count in pan's output:\n%s", out)
	}
	states, err := strconv.ParseFloat(m[1], 64) // rounded to eight digits above 1e8
	if err != nil {
		t.Fatal(err)
	}
	res.states = int(states)

	if m := assertionLine.FindStringSubmatch(out); m != nil {
		for _, v := range verdicts {
			if strings.Contains(m[1], v.text) {
				res.broken = v.broken
				break
			}
		}
		if res.broken == "" {
			t.Fatalf("unknown assertion %s", m[1])
		}
	} else if !strings.Contains(out, "errors: 0") {
		t.Fatalf("neither an assertion nor success:\n%s", out)
	}
	return res
}

// command runs a program in dir and returns its output. pan exits with code 0 even if it finds an error in the model.
func command(t *testing.T, dir, name string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("running %s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return string(out)
}

func projection(t *testing.T, dir string) (reached, ends []string) {
	t.Helper()
	body, err := os.ReadFile(filepath.Join(dir, "projection.txt"))
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(body)) {
		state, end := strings.CutSuffix(strings.TrimSuffix(line, "\n"), " end")
		reached = append(reached, state)
		if end {
			ends = append(ends, state)
		}
	}
	return reached, ends
}

// spin runs Spin on bracha.pml in dir.
func spin(t *testing.T, dir, flags string) {
	t.Helper()
	source, err := filepath.Abs("bracha.pml")
	if err != nil {
		t.Fatal(err)
	}
	command(t, dir, "spin", append(strings.Fields(flags), source)...)
}
