package console

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	"kvorum/admin/ranges"
	"kvorum/admin/records"
	"kvorum/console/browse"
	"kvorum/console/markup"
	"kvorum/console/recordlist"
	"kvorum/console/recordview"
	"kvorum/console/web"
	"kvorum/console/widget"
)

const (
	recordsPath = "/topics/{topic}/records"
	recordPath  = recordsPath + "/{partition}/{offset}"
)

var recordAssets = []string{"records.css", "records.js"}

var recordRoutes = web.Routes{
	Pages: []*web.Page{
		web.PageOf(web.Page{Pattern: recordsPath, API: recordsPath + "/page", Under: "Topics", Title: web.ValueOf("topic"), Requires: web.ReadTopic,
			IfDenied: showProduceOnly, Assets: recordAssets}, loadRecords, showRecords),
		web.PageOf(web.Page{Pattern: recordPath, API: recordPath, Under: "Topics", Title: web.ValueOf("topic"), Requires: web.ReadTopic, Assets: recordAssets},
			loadRecord, showRecord),
	},
	Actions: []*web.Action{
		{Path: "/topics/{topic}/produce", Under: "Topics", Plan: planProduce, Requires: ""},
	},
}

// handler is a route that is neither a page nor an action. The request is authenticated, and sessionOf returns its session.
type handler struct {
	// pattern is a pattern of http.ServeMux, including the method.
	pattern string
	serve   func(*Console, http.ResponseWriter, *http.Request)
}

// recordHandlers write their own responses: streams, downloads and the released form of the record list.
var recordHandlers = slices.Concat(
	[]handler{{"GET /api/v1" + recordsPath, (*Console).listRecords}},
	withAPITwin(recordsPath+"/search", (*Console).searchRecords),
	withAPITwin(recordsPath+"/tail", (*Console).tailRecords),
	withAPITwin(recordsPath+"/export", (*Console).exportRecords),
	withAPITwin(recordPath+"/{part}", (*Console).downloadRecord))

func withAPITwin(path string, serve func(*Console, http.ResponseWriter, *http.Request)) []handler {
	return []handler{{"GET " + path, serve}, {"GET /api/v1" + path, serve}}
}

const (
	// pageScanTime is the time after which a page shows the records that it has.
	pageScanTime = 5 * time.Second
	// A search holds a page load slot only for this many records or bytes. The page continues it as a stream.
	pageSearchRecords, pageSearchBytes = 20_000, 16 << 20
)

// recordPage is a page of records, latest first, and what was read to find them.
type recordPage struct {
	Records []records.Record `json:"records"`
	Report  *browse.Report   `json:"report"`

	request *recordview.Request
	invalid error // an error in the form, which replaces the records
}

func parseRecordRequest(r *http.Request) (*recordview.Request, error) {
	request, err := recordview.Parse(r.PathValue("topic"), r.URL.Query(), time.Now())
	if err != nil {
		return request, web.BadRequest(err)
	}
	return request, nil
}

// classifyRecordError marks the errors of package browse that the request caused.
func classifyRecordError(err error) error {
	if errors.As(err, &browse.QueryError{}) {
		return web.BadRequest(err)
	}
	return err
}

func loadRecords(v *web.Request) (*recordPage, error) {
	request, err := parseRecordRequest(v.Request)
	if errors.As(web.InvalidParameter(err), &recordview.FormError{}) && !web.IsAPIRequest(v.Request) {
		return &recordPage{request: request, invalid: err}, nil
	} else if err != nil {
		return nil, err
	}
	scan, err := browse.Start(v.Ctx, v.Cluster, &request.Query)
	if err != nil {
		return nil, classifyRecordError(err)
	}
	deadline := time.Now().Add(pageScanTime)
	records, err := scan.Page(v.Ctx, func(scanned browse.Counts) bool {
		return time.Now().After(deadline) || request.Filtered() && (scanned.Records >= pageSearchRecords || scanned.Bytes >= pageSearchBytes)
	})
	if request.Forward {
		slices.Reverse(records)
	}
	return &recordPage{Records: records, Report: scan.Report(), request: request}, err
}

func showRecords(v *web.Request, p *recordPage) markup.Part {
	if p.invalid != nil {
		return markup.Parts{showProduceOnly(v), p.request.Form(), problem(p.invalid.Error())}
	}
	return markup.Parts{showProduceOnly(v), p.request.Form(), p.request.Results(p.Records, p.Report)}
}

// showProduceOnly renders the part of the records page that needs no READ permission, because a user without it may be allowed to write.
func showProduceOnly(v *web.Request) markup.Part {
	var confirmation markup.Part
	if v.URL.Query().Has("produced") {
		confirmation = widget.State(widget.Badge("good", "done"), markup.Text("The record was produced."))
	}
	return markup.Parts{topicViews(v, v.PathValue("topic")), confirmation, produceForm(v)}
}

// fetchRecord returns the record that the path names, as it is stored and after schema decoding.
func fetchRecord(v *web.Request) (raw, decoded *ranges.Record, err error) {
	partition, badPartition := strconv.ParseUint(v.PathValue("partition"), 10, 31)
	offset, badOffset := strconv.ParseUint(v.PathValue("offset"), 10, 63)
	if badPartition != nil || badOffset != nil {
		return nil, nil, web.BadRequest(fmt.Errorf("invalid partition %q or offset %q: use numbers", v.PathValue("partition"), v.PathValue("offset")))
	}
	raw, decoded, err = browse.Fetch(v.Ctx, v.Cluster, v.PathValue("topic"), int32(partition), int64(offset))
	return raw, decoded, classifyRecordError(err)
}

func loadRecord(v *web.Request) (*recordview.Detail, error) {
	raw, decoded, err := fetchRecord(v)
	if err != nil {
		return nil, err
	}
	size := func(data []byte) int {
		if data == nil {
			return -1
		}
		return len(data)
	}
	return &recordview.Detail{Record: records.FromClient(decoded), KeyBytes: size(raw.Key), ValueBytes: size(raw.Value)}, nil
}

func showRecord(v *web.Request, d *recordview.Detail) markup.Part {
	following := fmt.Sprintf("%s?partition=%d&from=%d", markup.Path("topics", d.Topic, "records"), d.Partition, d.Offset)
	return markup.Parts{topicViews(v, d.Topic), markup.El("div", markup.Class("card"), d.Render()), widget.ButtonLink("Browse from this offset", following)}
}

// truncatedHeader is true if the response of listRecords may lack matches. An array has no field to report that.
const truncatedHeader = "Kvorum-Scan-Truncated"

func (c *Console) listRecords(w http.ResponseWriter, r *http.Request) {
	q, err := recordlist.Parse(r.PathValue("topic"), r.URL.Query(), time.Now())
	if err != nil {
		c.failRead(w, r, web.BadRequest(err))
		return
	}
	var records []records.Record
	var truncated bool
	if _, err := c.withCluster(r, func(v *web.Request) (err error) {
		records, truncated, err = recordlist.Load(v.Ctx, v.Cluster, q)
		return err
	}); err != nil {
		c.failRead(w, r, err)
		return
	}
	w.Header().Set(truncatedHeader, strconv.FormatBool(truncated))
	writeJSON(w, http.StatusOK, records)
}
