// Command plot draws the figures of docs/multi-hop.md and docs/trust/performance.md from the measurements beside them,
// and writes the latter's table. It is a module of its own, so that the plotting library stays out of the product's
// dependency graph.
//
//	go run . ../../../docs
package main

import (
	"cmp"
	"encoding/csv"
	"fmt"
	"image/color"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"
)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: plot FOLDER")
		os.Exit(2)
	}
	if err := run(os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, "plot:", err)
		os.Exit(1)
	}
}

func run(docs string) error {
	files, err := renderPerformance(docs)
	if err != nil {
		return err
	}
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(docs, name), content, 0o644); err != nil {
			return err
		}
	}
	multihop := filepath.Join(docs, "multi-hop")
	return drawAll(multihop, multihop)
}

// curve is one line of a figure: the rows to take and the column to plot.
type curve struct {
	name  string
	where map[string]string
	y     string
}

// figure is an SVG made of one CSV.
type figure struct {
	file, csv    string
	title        string
	x            string
	xName, yName string
	curves       []curve
}

func byWay(b string) []curve {
	where := map[string]string{"b": b}
	return []curve{
		{"keys, flooding", where, "keyed flood"},
		{"keys, b+1 paths", where, "b+1 paths"},
		{"keys, one path", where, "one path"},
		{"no keys, Dolev", where, "Dolev"},
		{"no keys, CPA", where, "CPA"},
	}
}

func byTopology(column string) (out []curve) {
	for _, name := range []string{"direct", "mesh", "C(1,2)", "ring", "line"} {
		out = append(out, curve{name, map[string]string{"topology": name}, column})
	}
	return out
}

var figures = []figure{
	{"reach-2.svg", "reach.csv", "Broadcast delivered everywhere, 2 of 16 Byzantine and silent",
		"degree", "links of a member (mean)", "share of graphs", byWay("2")},
	{"reach-5.svg", "reach.csv", "Broadcast delivered everywhere, 5 of 16 Byzantine and silent",
		"degree", "links of a member (mean)", "share of graphs", byWay("5")},
	{"forged.svg", "reach.csv", "Members that accept a forgery, with one faulty member too many",
		"degree", "links of a member (mean)", "share of members", []curve{
			{"no keys, Dolev, b = 1", map[string]string{"b": "1"}, "forged, Dolev, b+1 faulty"},
			{"no keys, Dolev, b = 2", map[string]string{"b": "2"}, "forged, Dolev, b+1 faulty"},
			{"no keys, Dolev, b = 3", map[string]string{"b": "3"}, "forged, Dolev, b+1 faulty"},
			{"no keys, Dolev, b = 5", map[string]string{"b": "5"}, "forged, Dolev, b+1 faulty"},
		}},
	{"cost-latency.svg", "cost.csv", "One broadcast, links of 20 ms: time to the last delivery",
		"members", "members", "ms", byTopology("latency ms")},
	{"cost-bytes.svg", "cost.csv", "One broadcast: KiB over all links to the last delivery",
		"members", "members", "KiB", byTopology("KiB")},
}

func drawAll(from, to string) error {
	for _, f := range figures {
		if err := f.draw(from, to); err != nil {
			return fmt.Errorf("%s: %w", f.file, err)
		}
	}
	return nil
}

// Colours of Okabe and Ito, which colour-blind people tell apart; and dashes.
var (
	colours = []color.RGBA{
		{0, 114, 178, 255}, {0, 158, 115, 255}, {86, 180, 233, 255}, {213, 94, 0, 255}, {204, 121, 167, 255},
	}
	dashes = [][]vg.Length{
		nil, {vg.Points(6), vg.Points(2)}, {vg.Points(2), vg.Points(2)}, nil, {vg.Points(6), vg.Points(2)},
	}
	glyphs = []draw.GlyphDrawer{
		draw.CircleGlyph{}, draw.SquareGlyph{}, draw.TriangleGlyph{}, draw.CrossGlyph{}, draw.RingGlyph{},
	}
)

func (f figure) draw(from, to string) error {
	rows, err := read(filepath.Join(from, f.csv))
	if err != nil {
		return err
	}
	p := newPlot(f.title, f.xName, f.yName)
	p.Y.Min = 0
	share := strings.HasPrefix(f.yName, "share of")
	p.X.Tick.Marker, p.Y.Tick.Marker = plainTicks{}, plainTicks{}
	for i, c := range f.curves {
		points, err := c.points(rows, f.x)
		if err != nil {
			return err
		}
		if err := addCurve(p, i, c.name, points); err != nil {
			return err
		}
	}
	if share {
		p.Y.Max = 1
		p.X.Min, p.X.Max = 2, p.X.Max+6 // beside the curves there is room for the legend
		p.Legend.XOffs = 10 * vg.Centimeter
		var links plot.ConstantTicks
		for n := 2; n <= 12; n += 2 {
			links = append(links, plot.Tick{Value: float64(n), Label: strconv.Itoa(n)})
		}
		p.X.Tick.Marker = links
	}
	return p.Save(17*vg.Centimeter, 10*vg.Centimeter, filepath.Join(to, f.file))
}

func newPlot(title, xName, yName string) *plot.Plot {
	p := plot.New()
	p.Title.Text, p.X.Label.Text, p.Y.Label.Text = title, xName, yName
	// Names begin at the left, after their lines, so that it does no harm if the reader's
	// font is wider than the one that they are measured with.
	p.Legend.Top, p.Legend.Left = true, true
	p.Legend.Padding, p.Legend.TextStyle.Font.Size = vg.Points(2), vg.Points(10)
	p.Add(plotter.NewGrid())
	return p
}

// addCurve draws points in the i-th style. The legend lists the curve unless its name is empty.
func addCurve(p *plot.Plot, i int, name string, points plotter.XYs) error {
	line, dots, err := plotter.NewLinePoints(points)
	if err != nil {
		return err
	}
	line.Color, line.Dashes, line.Width = colours[i], dashes[i], vg.Points(1.5)
	dots.Color, dots.Shape = colours[i], glyphs[i]
	p.Add(line, dots)
	if name != "" {
		p.Legend.Add(name, line, dots)
	}
	return nil
}

// plainTicks are the default ticks, with labels such as 250 instead of 250.00.
type plainTicks struct{}

func (plainTicks) Ticks(min, max float64) []plot.Tick {
	ticks := plot.DefaultTicks{}.Ticks(min, max)
	for i, t := range ticks {
		if !t.IsMinor() {
			ticks[i].Label = strconv.FormatFloat(t.Value, 'g', 4, 64)
		}
	}
	return ticks
}

// points returns a point for each row that belongs to the curve.
func (c curve) points(rows []map[string]string, x string) (plotter.XYs, error) {
	var out plotter.XYs
	for _, row := range rows {
		match := true
		for column, want := range c.where {
			match = match && row[column] == want
		}
		if !match {
			continue
		}
		var at plotter.XY
		var err error
		if at.X, err = strconv.ParseFloat(row[x], 64); err != nil {
			return nil, fmt.Errorf("column %q: %w", x, err)
		}
		if at.Y, err = strconv.ParseFloat(row[c.y], 64); err != nil {
			return nil, fmt.Errorf("column %q: %w", c.y, err)
		}
		out = append(out, at)
	}
	if len(out) < 2 {
		return nil, fmt.Errorf("%d rows for %q", len(out), c.name)
	}
	slices.SortFunc(out, func(a, b plotter.XY) int { return cmp.Compare(a.X, b.X) })
	return out, nil
}

func read(name string) ([]map[string]string, error) {
	file, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	all, err := csv.NewReader(file).ReadAll()
	if err != nil {
		return nil, err
	}
	if len(all) < 2 {
		return nil, fmt.Errorf("%s is empty", name)
	}
	var rows []map[string]string
	for _, line := range all[1:] {
		row := map[string]string{}
		for i, cell := range line {
			row[all[0][i]] = cell
		}
		rows = append(rows, row)
	}
	return rows, nil
}
