package protocol

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"reflect"
	"runtime"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/testkit/testtier"
	"kvorum/protocol/errcode"
)

// TestCostBoundsDecoding checks that the computed cost is an upper bound on what kmsg allocates. It uses random frames, frames with unknown tags, and
// frames in which one array has many minimal elements.
func TestCostBoundsDecoding(t *testing.T) {
	testtier.WithoutRace(t, "it changes allocations")
	r := rand.New(rand.NewPCG(3, 4))
	for a := range APIs {
		for v := a.Min; v <= a.Max; v++ {
			req := kmsg.RequestForKey(int16(a.Key))
			fill(r, reflect.ValueOf(req), 0)
			req.SetVersion(v)
			measure(t, a, v, req.AppendTo(nil))
			for _, body := range smallest(a.shapes[v]) {
				measure(t, a, v, body)
			}
		}
	}
}

func measure(t *testing.T, a *API, v int16, body []byte) {
	t.Helper()
	cost, err := check(a.shapes[v], a.structSize, body)
	if err != nil {
		t.Fatalf("%s version %d: %v (%x)", a.Name, v, err, body[:min(len(body), 40)])
	}
	allocated := uint64(1 << 63) // use the minimum of up to three runs, because the runtime also allocates
	for run := 0; run < 3 && allocated > uint64(cost); run++ {
		req := kmsg.RequestForKey(int16(a.Key))
		req.SetVersion(v)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		err = req.ReadFrom(body)
		runtime.ReadMemStats(&after)
		if err != nil {
			t.Fatalf("%s version %d passed validation but failed to decode: %v", a.Name, v, err)
		}
		allocated = min(allocated, after.TotalAlloc-before.TotalAlloc)
	}
	if allocated > uint64(cost) {
		t.Errorf("%s version %d: frame of %d bytes has cost %d, but decoding allocated %d", a.Name, v, len(body), cost, allocated)
	}
}

// smallest returns bodies in which one array of the shape has 1,000 minimal elements, for each array, with and without tags.
func smallest(s shape) (bodies [][]byte) {
	for n, total := 0, countArrays(s); n < total; n++ {
		for _, tags := range []int{0, 1, 9} {
			w := writer{big: n, tags: tags}
			w.shape(s)
			bodies = append(bodies, w.out)
		}
	}
	return bodies
}

func countArrays(s shape) (n int) {
	for i := range s {
		if s[i].kind == '[' || s[i].kind == '<' {
			n++
		}
		n += countArrays(s[i].inner)
	}
	return n
}

type writer struct {
	out       []byte
	big, tags int // index of the large array; unknown tags per struct in that array
	inBig     bool
}

func (w *writer) shape(s shape) {
	for i := range s {
		w.field(&s[i])
	}
}

func (w *writer) field(f *field) {
	switch f.kind {
	case 's':
		w.out = append(w.out, 0, 0)
	case 'c', 'd':
		w.out = append(w.out, 1)
	case '(':
		w.out = append(w.out, 1)
		w.shape(f.inner)
	case '[', '<':
		n := 1
		w.big--
		mine := w.big == -1
		if mine {
			n, w.inBig = 1000, true
		} else if w.inBig {
			n = 0
		}
		if f.kind == '[' {
			w.out = binary.BigEndian.AppendUint32(w.out, uint32(n))
		} else {
			w.out = binary.AppendUvarint(w.out, uint64(n)+1)
		}
		big := w.big
		for range n {
			w.big = big
			w.shape(f.inner)
		}
		w.inBig = w.inBig && !mine
	case 'T':
		tags := 0
		if w.inBig {
			tags = w.tags
		}
		w.out = append(w.out, byte(tags))
		for i := range tags {
			w.out = append(w.out, byte(100+i), 0)
		}
	default:
		w.out = append(w.out, make([]byte, f.min)...)
	}
}

func TestMalformedRequestsAreRejected(t *testing.T) {
	head := func(k Key, v int16, rest ...byte) []byte {
		b := binary.BigEndian.AppendUint16(nil, uint16(k))
		b = binary.BigEndian.AppendUint16(b, uint16(v))
		return append(append(b, 0, 0, 0, 1, 0xff, 0xff), rest...)
	}
	for name, tc := range map[string]struct {
		frame []byte
		code  errcode.Code
	}{
		"empty":                    {nil, errcode.InvalidRequest},
		"no client id":             {head(18, 0)[:8], errcode.InvalidRequest},
		"long client id":           {append(head(18, 0)[:8], 0x7f, 0xff, 'a'), errcode.InvalidRequest},
		"unknown key":              {head(999, 0), errcode.UnsupportedVersion},
		"negative key":             {head(-5, 0), errcode.UnsupportedVersion},
		"unknown kvorum key":       {head(29999, 0), errcode.UnsupportedVersion},
		"version too high":         {head(18, 99), errcode.UnsupportedVersion},
		"version too low":          {head(1, 3), errcode.UnsupportedVersion},
		"negative version":         {head(18, -1), errcode.UnsupportedVersion},
		"ZooKeeper-mode request":   {head(4, 0), errcode.UnsupportedVersion},
		"4 billion header tags":    {head(18, 3, 0xff, 0xff, 0xff, 0xff, 0x0f), errcode.InvalidRequest},
		"4 billion body tags":      {head(18, 3, 0, 2, 'a', 2, 'b', 0xff, 0xff, 0xff, 0xff, 0x0f), errcode.InvalidRequest},
		"varint of 33 bits":        {head(18, 3, 0, 2, 'a', 2, 'b', 0xff, 0xff, 0xff, 0xff, 0x1f), errcode.InvalidRequest},
		"unterminated varint":      {head(18, 3, 0, 2, 'a', 2, 'b', 0xff, 0xff, 0xff, 0xff, 0xff, 0xff), errcode.InvalidRequest},
		"null name":                {head(18, 3, 0, 0), errcode.InvalidRequest},
		"tag larger than the body": {head(18, 3, 0, 2, 'a', 2, 'b', 1, 9, 0x7f), errcode.InvalidRequest},
		"2 billion topics":         {head(19, 7, 0, 0xff, 0xff, 0xff, 0xff, 0x07), errcode.InvalidRequest},
		"2 billion topics, v2":     {head(19, 2, 0x7f, 0xff, 0xff, 0xff), errcode.InvalidRequest},
		"null topics":              {head(19, 2, 0xff, 0xff, 0xff, 0xff), errcode.InvalidRequest},
		"tag from version 1":       {head(63, 0, append(make([]byte, 23), 1, 0, 1, 0xff)...), errcode.InvalidRequest},
		"truncated":                {head(63, 1, 0, 0, 0, 0, 1), errcode.InvalidRequest},
	} {
		_, err := Decode(tc.frame)
		if errcode.CodeOf(err) != tc.code {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// FuzzDecode checks that no frame causes a panic, and that every frame that passes validation decodes.
func FuzzDecode(f *testing.F) {
	r := rand.New(rand.NewPCG(5, 6))
	for a := range APIs {
		if a.Max >= a.Min {
			req := kmsg.RequestForKey(int16(a.Key))
			fill(r, reflect.ValueOf(req), 0)
			req.SetVersion(a.Max)
			f.Add(AppendRequest(nil, 1, nil, req)[4:])
		}
	}
	for _, req := range ownRequests() {
		f.Add(AppendRequest(nil, 1, nil, req)[4:])
	}
	f.Fuzz(func(t *testing.T, frame []byte) {
		c, err := Check(frame)
		if err != nil {
			if code := errcode.CodeOf(err); code != errcode.InvalidRequest && code != errcode.UnsupportedVersion {
				t.Fatalf("unexpected error code: %v", err)
			}
			return
		}
		req, err := c.Decode()
		if err != nil {
			t.Fatalf("passed validation but failed to decode: %v", err)
		}
		if env, ok := req.Body.(*kmsg.EnvelopeRequest); ok {
			if _, err := OpenEnvelope(env, func(Key, int16) error { return nil }); err != nil && errcode.CodeOf(err) == errcode.UnknownServerError {
				t.Fatalf("unexpected error code: %v", err)
			}
		}
	})
}

// FuzzBody checks that any body of any served API version is either rejected or decodes, and that Failure can build an error response for it.
func FuzzBody(f *testing.F) {
	r := rand.New(rand.NewPCG(13, 14))
	for a := range APIs {
		for _, v := range []int16{a.Min, a.Max} {
			if a.Served(v) {
				req := kmsg.RequestForKey(int16(a.Key))
				fillLists(r, reflect.ValueOf(req), 0, 1)
				req.SetVersion(v)
				f.Add(int16(a.Key), v, req.AppendTo(nil))
			}
		}
	}
	f.Fuzz(func(t *testing.T, key, version int16, body []byte) {
		api, ok := Lookup(Key(key))
		if !ok || !api.Served(version) {
			return
		}
		if _, err := check(api.shapes[version], api.structSize, body); err != nil {
			return
		}
		c := Checked{Header: Header{Key: Key(key), Version: version}, API: api, body: body}
		req, err := c.Decode()
		if err != nil {
			t.Fatalf("%s version %d passed validation but failed to decode: %v", api.Name, version, err)
		}
		if resp := Failure(req, errcode.InvalidRequest.Err()); len(AppendResponse(nil, 1, resp)) < 8 {
			t.Fatalf("%s version %d: the error response is empty", api.Name, version)
		}
	})
}

// FuzzPrincipal checks that no input causes a panic, and that a decoded principal survives a round trip.
func FuzzPrincipal(f *testing.F) {
	f.Add(AppendPrincipal(nil, Anonymous))
	f.Add(AppendPrincipal(nil, Principal{"User", "alice", true}))
	f.Fuzz(func(t *testing.T, data []byte) {
		p, err := decodePrincipal(data)
		if err != nil {
			return
		}
		if again, err := decodePrincipal(AppendPrincipal(nil, p)); err != nil || again != p {
			t.Fatalf("round trip of %v: got %v, %v", p, again, err)
		}
	})
}

// Check runs on every request, so it must not allocate.
func BenchmarkCheck(b *testing.B) {
	for _, k := range []Key{1, 63, 19} {
		r := rand.New(rand.NewPCG(7, 8))
		req := kmsg.RequestForKey(int16(k))
		fill(r, reflect.ValueOf(req), 0)
		req.SetVersion(table[k].Max)
		frame := AppendRequest(nil, 1, nil, req)[4:]
		b.Run(fmt.Sprintf("%s/%d", k, len(frame)), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if _, err := Check(frame); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

func TestCheckDoesNotAllocate(t *testing.T) {
	req := kmsg.NewPtrFetchRequest()
	req.Version = 18
	frame := AppendRequest(nil, 1, nil, req)[4:]
	if n := testing.AllocsPerRun(100, func() {
		if _, err := Check(frame); err != nil {
			t.Fatal(err)
		}
	}); n != 0 {
		t.Errorf("got %v allocations, want 0", n)
	}
}
