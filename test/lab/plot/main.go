// Command plot generates the figure and table in docs/performance.md from the recorded measurements in
// docs/performance. It's a separate module to keep the plotting library out of frostfed's dependency graph.
//
//	go run . ../../../docs
package main

import (
	"fmt"
	"image/color"
	"os"
	"path/filepath"
	"strconv"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"
)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: plot DIR")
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
	return nil
}

// Curve styles. The colors are from the colorblind-friendly Okabe-Ito palette.
var (
	colors = []color.RGBA{{0, 114, 178, 255}, {0, 158, 115, 255}, {86, 180, 233, 255}}
	dashes = [][]vg.Length{nil, {vg.Points(6), vg.Points(2)}, {vg.Points(2), vg.Points(2)}}
	glyphs = []draw.GlyphDrawer{draw.CircleGlyph{}, draw.SquareGlyph{}, draw.TriangleGlyph{}}
)

func newPlot(title, xName, yName string) *plot.Plot {
	p := plot.New()
	p.Title.Text = title
	p.X.Label.Text = xName
	p.Y.Label.Text = yName

	// Left-align the legend, with each name after its line, so nothing overlaps if the reader's font is wider than the
	// one used for layout.
	p.Legend.Top, p.Legend.Left = true, true
	p.Legend.Padding = vg.Points(2)
	p.Legend.TextStyle.Font.Size = vg.Points(10)
	p.Add(plotter.NewGrid())
	return p
}

// addCurve draws points in the i-th style. The legend lists the curve unless its name is empty.
func addCurve(p *plot.Plot, i int, name string, points plotter.XYs) error {
	line, dots, err := plotter.NewLinePoints(points)
	if err != nil {
		return err
	}

	line.Color = colors[i]
	line.Dashes = dashes[i]
	line.Width = vg.Points(1.5)
	dots.Color = colors[i]
	dots.Shape = glyphs[i]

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
