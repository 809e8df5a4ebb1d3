package protocol

import (
	_ "embed"
	"errors"
	"fmt"
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// maxResponseCost limits the memory for decoding one untrusted response. It is enough for the metadata of about 500,000 partitions.
const maxResponseCost = 256 << 20

//go:embed responseshapes.txt
var responseShapesText string

// responseLayout holds what check needs for the responses of one API.
type responseLayout struct {
	shapes     map[int16]shape
	structSize int
}

var responseLayouts = parseResponseLayouts()

func parseResponseLayouts() map[Key]responseLayout {
	layouts := map[Key]responseLayout{}
	for key, shapes := range parseShapes(responseShapesText) {
		layouts[key] = responseLayout{shapes, largestStruct(reflect.TypeOf(kmsg.ResponseForKey(int16(key))).Elem())}
	}
	return layouts
}

// Untrusted returns a response that decodes into resp, but first validates the body against its shape, as Check does for a request. Decoding then takes
// bounded time and memory. It fails for the APIs and versions that responseshapes.txt does not list.
func Untrusted(resp kmsg.Response) kmsg.Response { return untrusted{resp} }

type untrusted struct{ kmsg.Response }

// ReadFrom implements kmsg.Response.
func (u untrusted) ReadFrom(body []byte) error {
	layout := responseLayouts[Key(u.Key())]
	s, known := layout.shapes[u.GetVersion()]
	if !known {
		return errors.New("this response cannot be validated")
	}
	cost, err := check(s, layout.structSize, body)
	if err != nil {
		return err
	}
	if cost > maxResponseCost {
		return fmt.Errorf("decoding would take more than %d bytes of memory", maxResponseCost)
	}
	return u.Response.ReadFrom(body)
}
