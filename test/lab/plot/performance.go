package main

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"
	"gonum.org/v1/plot/vg/vgsvg"
)

// Files that make up the performance page, relative to the docs directory.
const (
	performancePage = "performance.md"
	scaleFigure     = "performance/scale.svg"
	scaleOutput     = "performance/scale.txt"   // from BenchmarkScale in internal/sim
	spoiledOutput   = "performance/spoiled.txt" // from BenchmarkSpoiledSessions in internal/sim
	peersOutput     = "performance/peers.txt"   // from test/bench/cmd/compare
)

// results holds a benchmark's metrics, keyed by member count and then by step and unit, as in "key sent-B".
type results map[int]map[string]float64

func parseResults(output string) (results, error) {
	if !strings.Contains(output, "\nPASS\n") {
		return nil, errors.New("the benchmark did not pass")
	}

	r := make(results)
	resultLine := regexp.MustCompile(`/n=(\d+)/step=(\S*[a-z])\S*\s+\d+(.*)`)
	for _, line := range resultLine.FindAllStringSubmatch(output, -1) {
		step, metrics := line[2], line[3]
		n, _ := strconv.Atoi(line[1]) // the pattern only matches digits
		if r[n] == nil {
			r[n] = make(map[string]float64)
		}
		for metric := range slices.Chunk(strings.Fields(metrics), 2) { // a value and its unit
			value, err := strconv.ParseFloat(metric[0], 64)
			if err != nil {
				return nil, err
			}
			r[n][step+" "+metric[1]] = value
		}
	}

	if len(r) < 2 {
		return nil, errors.New("a plot needs at least two sizes")
	}
	return r, nil
}

func (r results) sizes() []int { return slices.Sorted(maps.Keys(r)) }

// renderPerformance returns the figure and the page with an updated table, keyed by path relative to docs.
func renderPerformance(docs string) (map[string][]byte, error) {
	texts := make(map[string]string)
	for _, name := range []string{performancePage, scaleOutput, spoiledOutput, peersOutput} {
		text, err := os.ReadFile(filepath.Join(docs, name))
		if err != nil {
			return nil, err
		}
		texts[name] = string(text)
	}

	r, err := parseResults(texts[scaleOutput])
	if err != nil {
		return nil, fmt.Errorf("%s: %w", scaleOutput, err)
	}
	table, err := r.table(texts[spoiledOutput], texts[peersOutput])
	if err != nil {
		return nil, err
	}

	block := regexp.MustCompile(`(?s)(<!-- begin peers -->\n).*?(<!-- end )`)
	page := block.ReplaceAllString(texts[performancePage], "${1}"+table+"${2}")

	figure, err := r.figure()
	return map[string][]byte{performancePage: []byte(page), scaleFigure: figure}, err
}

// roundTrip is the round-trip time in the simulator's benchmarks, in seconds.
const roundTrip = 0.1

// meanAndRange summarizes the round trips of all the signatures that a benchmark measured with n members.
func meanAndRange(output string, n int) (string, error) {
	lines := regexp.MustCompile(fmt.Sprintf(`/n=%d/.*\s([\d.]+) virtual-s`, n)).FindAllStringSubmatch(output, -1)
	if len(lines) == 0 || !strings.Contains(output, "\nPASS\n") {
		return "", fmt.Errorf("the benchmark did not pass with %d members", n)
	}

	var trips []float64
	var mean float64
	for _, line := range lines {
		seconds, err := strconv.ParseFloat(line[1], 64)
		if err != nil {
			return "", err
		}
		trips = append(trips, seconds/roundTrip)
		mean += seconds / roundTrip / float64(len(lines))
	}
	return fmt.Sprintf("%.1f (%.1f to %.1f)", mean, slices.Min(trips), slices.Max(trips)), nil
}

// table compares the largest simulated federation with ROAST's prototype, and the cryptography with the Rust library.
func (r results) table(spoiled, peers string) (string, error) {
	const roastRoundTrip = 0.153 // seconds
	n := slices.Max(r.sizes())
	var b strings.Builder
	b.WriteString("| | frostfed | other implementation |\n|---|--:|--:|\n")

	fmt.Fprintf(&b, "| **round trips per signature** | **%d members, simulated** | **ROAST, 67-of-100** |\n", n)
	signatures := []struct {
		label, step string
		roast       float64 // in seconds, or 0 if unavailable; the page cites the source
	}{
		{"all members respond", "signature", 0.372},
		{"all members respond, and the signature is warm", "signature-warm", 0},
		{"a third are silent", "signature-silent", 0},
		{"a third send nonces but don't sign", "signature-disrupted", 0.711},
	}
	for _, row := range signatures {
		roast := "–"
		if row.roast > 0 {
			roast = fmt.Sprintf("%.1f", row.roast/roastRoundTrip)
		}
		fmt.Fprintf(&b, "| %s | %.1f | %s |\n", row.label, r[n][row.step+" virtual-s"]/roundTrip, roast)
	}

	trips, err := meanAndRange(spoiled, n)
	if err != nil {
		return "", fmt.Errorf("%s: %w", spoiledOutput, err)
	}
	const roastSpoiled = 6.428 // seconds
	fmt.Fprintf(&b, "| a third spoil one session each | %s | %.1f |\n", trips, roastSpoiled/roastRoundTrip)

	b.WriteString("| **CPU time (ms)** | **measured** | **Rust library** |\n")
	operations := []struct{ label, name, size string }{
		{"signature share, 3-of-5", "sign", "3/5"},
		{"signature share, 67-of-100", "sign", "67/100"},
		{"coordinator, 67-of-100", "coordinator", "67/100"},
		{"key generation per member, 3-of-5", "dkg-member", "3/5"},
		{"key generation per member, 67-of-100", "dkg-member", "67/100"},
		{"Ed25519 signature share, 3-of-5", "ed25519-sign", "3/5"},
		{"Ed25519 signature share, 67-of-100", "ed25519-sign", "67/100"},
	}
	for _, row := range operations {
		fmt.Fprintf(&b, "| %s |", row.label)
		for _, peer := range []string{"", `.* frost-\S+ \| `} {
			pattern := fmt.Sprintf(`(?m)^\| %s \| %s \| %s([\d.]+) `, row.name, row.size, peer)
			match := regexp.MustCompile(pattern).FindStringSubmatch(peers)
			if match == nil {
				return "", fmt.Errorf("%s has no line matching %s; is cargo installed?", peersOutput, pattern)
			}
			micros, _ := strconv.ParseFloat(match[1], 64) // the pattern only matches numbers
			decimals := max(0, 4-int(math.Log10(micros))) // for at least two significant digits
			fmt.Fprintf(&b, " %.*f |", decimals, micros/1000)
		}
		b.WriteString("\n")
	}
	return b.String(), nil
}

// figure returns an SVG with a panel for time and a panel for bytes.
func (r results) figure() ([]byte, error) {
	times := r.panel("Time (simulated)")
	traffic := r.panel("Bytes sent per member (simulated)")

	curves := []struct{ step, label string }{
		{"replacement", "replace a member"},
		{"setup", "create, with key generation"},
		{"signature", "sign"},
	}
	for i, curve := range curves {
		var took, sent plotter.XYs
		for _, n := range r.sizes() {
			size := r[n][curve.step+" sent-B"]
			if curve.step == "signature" {
				size -= r[n]["signature overlay-B"] // exclude link states, which aren't caused by signing
			}
			took = append(took, plotter.XY{X: float64(n), Y: r[n][curve.step+" virtual-s"]})
			sent = append(sent, plotter.XY{X: float64(n), Y: size})
		}
		if err := errors.Join(addCurve(times, i, curve.label, took), addCurve(traffic, i, "", sent)); err != nil {
			return nil, err
		}
	}

	times.Y.Label.Text = "seconds"
	times.Y.Tick.Marker = plainTicks{}
	times.Y.Min, times.Y.Max = 0, 1.35*times.Y.Max // room for the legend

	var ticks plot.ConstantTicks
	for i, label := range []string{"1 kB", "10 kB", "100 kB", "1 MB", "10 MB", "100 MB"} {
		ticks = append(ticks, plot.Tick{Value: math.Pow10(3 + i), Label: label})
	}
	traffic.Y.Scale = plot.LogScale{}
	traffic.Y.Tick.Marker = ticks
	traffic.Y.Min = min(1000, traffic.Y.Min)
	traffic.Y.Max = max(1e7, traffic.Y.Max)

	const margin = 4 * vg.Millimeter
	svg := vgsvg.New(22*vg.Centimeter, 9*vg.Centimeter)
	canvas := draw.New(svg)
	canvas.SetColor(times.BackgroundColor)
	canvas.Fill(canvas.Path())
	tiles := draw.Tiles{Rows: 1, Cols: 2, PadX: 2 * margin, PadTop: margin, PadLeft: margin, PadRight: margin}
	times.Draw(tiles.At(canvas, 0, 0))
	traffic.Draw(tiles.At(canvas, 1, 0))

	var out bytes.Buffer
	_, err := svg.WriteTo(&out)
	return out.Bytes(), err
}

func (r results) panel(title string) *plot.Plot {
	p := newPlot(title, "members", "")
	var ticks plot.ConstantTicks
	for _, n := range r.sizes() {
		ticks = append(ticks, plot.Tick{Value: float64(n), Label: strconv.Itoa(n)})
	}
	p.X.Min = 0
	p.X.Tick.Marker = ticks
	return p
}
