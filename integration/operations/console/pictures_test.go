//go:build processes

package console

import (
	"bytes"
	"image"
	"image/color"
	"image/png"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/internal/testkit/testtier"
)

// pictures lists the screenshots in the manual.
var pictures = []struct{ file, path, colors string }{
	{"cluster", "", "light"},
	{"records", "topics/orders/records", "light"},
	{"topic", "topics/orders", "light"},
	{"group", "groups/billing", "dark"},
	{"timeline", "quorum/changes?who=User:admin", "light"},
}

// pictureSamples is the number of samples in the charts. The console takes one every 30 seconds.
const pictureSamples = 6

// maxPictureBytes limits the size of a screenshot, because every reader of the manual downloads all of them.
const maxPictureBytes = 100_000

// TestPictures regenerates the manual's screenshots in the directory KVORUM_PICTURES. It takes several minutes to collect samples for the charts. Run
// it with `make pictures`.
func TestPictures(t *testing.T) {
	testtier.Manual(t, "KVORUM_PICTURES")
	dir := os.Getenv("KVORUM_PICTURES")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	b := launch(t)
	s := openShop(t)
	start := time.Now()
	s.startTraffic(func(int) (int, time.Duration) {
		busy := 1.2 + math.Sin(time.Since(start).Minutes()*1.7) + math.Sin(time.Since(start).Minutes()*5)/4
		return int(20 * busy), 50 * time.Millisecond
	})
	var offsets kadm.Offsets
	for p := range int32(3) {
		offsets.AddOffset("payments", p, 0, -1)
	}
	if err := s.admin.CommitAllOffsets(s.ctx, "accounting", offsets); err != nil {
		t.Fatal(err)
	}
	s.deployment.Must(s.ctx, "kvorum topic alter-config page-views --set retention.ms=86400000")
	address := s.console("--read-only=false", "--cluster-name=shop-prod")
	p := b.tab(t)
	p.visit(address)
	for samples := 0; samples < pictureSamples; time.Sleep(time.Second) { // A busy machine is sampled less often.
		p.value(`fetch("api/v1/load").then(response => response.json()).then(all => all.length)`, &samples)
	}
	p.size(1280, 720)
	for _, one := range pictures {
		p.colors(one.colors)
		p.visit(strings.Split(address, "?")[0] + one.path)
		p.value(`new Promise(done => (function look() { // Charts are rendered asynchronously.
			document.querySelector(".plot:empty") ? setTimeout(look, 50) : requestAnimationFrame(() => done(true));
		})())`, new(bool))
		text := quantize(t, p.picture())
		if len(text) > maxPictureBytes {
			t.Errorf("%s has %d bytes, want at most %d", one.file, len(text), maxPictureBytes)
		}
		if err := os.WriteFile(filepath.Join(dir, one.file+".png"), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// quantize re-encodes a PNG with a palette of its most frequent colors. A page uses few colors, and the many others come from anti-aliased text.
func quantize(t *testing.T, text []byte) []byte {
	t.Helper()
	full, err := png.Decode(bytes.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	bounds, count := full.Bounds(), map[color.RGBA]int{}
	at := func(x, y int) color.RGBA { return color.RGBAModel.Convert(full.At(x, y)).(color.RGBA) }
	for y := range bounds.Dy() {
		for x := range bounds.Dx() {
			count[at(x, y)]++
		}
	}
	colors := mostFrequent(count, 200)
	small := image.NewPaletted(bounds, colors)
	nearest := map[color.RGBA]uint8{}
	for y := range bounds.Dy() {
		for x := range bounds.Dx() {
			c := at(x, y)
			i, known := nearest[c]
			if !known {
				i = uint8(colors.Index(c))
				nearest[c] = i
			}
			small.SetColorIndex(x, y, i)
		}
	}
	var out bytes.Buffer
	if err := (&png.Encoder{CompressionLevel: png.BestCompression}).Encode(&out, small); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

func mostFrequent(count map[color.RGBA]int, n int) (colors color.Palette) {
	for ; n > 0 && len(count) > 0; n-- {
		var best color.RGBA
		for c, times := range count {
			if times > count[best] {
				best = c
			}
		}
		delete(count, best)
		colors = append(colors, best)
	}
	return colors
}
