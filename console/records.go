package console

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	"kvorum/admin"
	"kvorum/admin/ranges"
	"kvorum/console/browse"
	"kvorum/console/markup"
	"kvorum/console/recordlist"
	"kvorum/console/recordview"
	"kvorum/console/widget"
)

const (
	recordsPath = "/topics/{topic}/records"
	recordPath  = recordsPath + "/{partition}/{offset}"
)

var recordAssets = []string{"records.css", "records.js"}

var recordRoutes = routes{
	pages: []*page{
		pageOf(page{pattern: recordsPath, api: recordsPath + "/page", under: "Topics", title: valueOf("topic"), requires: readTopic,
			ifDenied: showProduceOnly, assets: recordAssets}, loadRecords, showRecords),
		pageOf(page{pattern: recordPath, api: recordPath, under: "Topics", title: valueOf("topic"), requires: readTopic, assets: recordAssets},
			loadRecord, showRecord),
	},
	actions: []*action{
		{"/topics/{topic}/produce", "Topics", planProduce, ""},
	},
	handlers: slices.Concat(
		[]handler{{"GET /api/v1" + recordsPath, (*Console).listRecords}},
		withAPITwin(recordsPath+"/search", (*Console).searchRecords),
		withAPITwin(recordsPath+"/tail", (*Console).tailRecords),
		withAPITwin(recordsPath+"/export", (*Console).exportRecords),
		withAPITwin(recordPath+"/{part}", (*Console).downloadRecord)),
}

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
	Records []admin.Record `json:"records"`
	Report  *browse.Report `json:"report"`

	request *recordview.Request
	invalid error // an error in the form, which replaces the records
}

func parseRecordRequest(r *http.Request) (*recordview.Request, error) {
	request, err := recordview.Parse(r.PathValue("topic"), r.URL.Query(), time.Now())
	if err != nil {
		return request, badRequestError{err}
	}
	return request, nil
}

// classifyRecordError marks the errors of package browse that the request caused.
func classifyRecordError(err error) error {
	if errors.As(err, &browse.QueryError{}) {
		return badRequestError{err}
	}
	return err
}

func loadRecords(v *pageRequest) (*recordPage, error) {
	request, err := parseRecordRequest(v.Request)
	if bad := (badRequestError{}); errors.As(err, &bad) && errors.As(bad.error, &recordview.FormError{}) && !isAPIRequest(v.Request) {
		return &recordPage{request: request, invalid: err}, nil
	} else if err != nil {
		return nil, err
	}
	scan, err := browse.Start(v.ctx, v.cluster, &request.Query)
	if err != nil {
		return nil, classifyRecordError(err)
	}
	deadline := time.Now().Add(pageScanTime)
	records, err := scan.Page(v.ctx, func(scanned browse.Counts) bool {
		return time.Now().After(deadline) || request.Filtered() && (scanned.Records >= pageSearchRecords || scanned.Bytes >= pageSearchBytes)
	})
	if request.Forward {
		slices.Reverse(records)
	}
	return &recordPage{Records: records, Report: scan.Report(), request: request}, err
}

func showRecords(v *pageRequest, p *recordPage) markup.Part {
	if p.invalid != nil {
		return markup.Parts{showProduceOnly(v), p.request.Form(), problem(p.invalid.Error())}
	}
	return markup.Parts{showProduceOnly(v), p.request.Form(), p.request.Results(p.Records, p.Report)}
}

// showProduceOnly renders the part of the records page that needs no READ permission, because a user without it may be allowed to write.
func showProduceOnly(v *pageRequest) markup.Part {
	var confirmation markup.Part
	if v.URL.Query().Has("produced") {
		confirmation = widget.State(widget.Badge("good", "done"), markup.Text("The record was produced."))
	}
	return markup.Parts{topicViews(v, v.PathValue("topic")), confirmation, produceForm(v)}
}

// fetchRecord returns the record that the path names, as it is stored and after schema decoding.
func fetchRecord(v *pageRequest) (raw, decoded *ranges.Record, err error) {
	partition, badPartition := strconv.ParseUint(v.PathValue("partition"), 10, 31)
	offset, badOffset := strconv.ParseUint(v.PathValue("offset"), 10, 63)
	if badPartition != nil || badOffset != nil {
		return nil, nil, badRequestError{fmt.Errorf("invalid partition %q or offset %q: use numbers", v.PathValue("partition"), v.PathValue("offset"))}
	}
	raw, decoded, err = browse.Fetch(v.ctx, v.cluster, v.PathValue("topic"), int32(partition), int64(offset))
	return raw, decoded, classifyRecordError(err)
}

func loadRecord(v *pageRequest) (*recordview.Detail, error) {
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
	return &recordview.Detail{Record: admin.RecordOf(decoded), KeyBytes: size(raw.Key), ValueBytes: size(raw.Value)}, nil
}

func showRecord(v *pageRequest, d *recordview.Detail) markup.Part {
	following := fmt.Sprintf("%s?partition=%d&from=%d", markup.Path("topics", d.Topic, "records"), d.Partition, d.Offset)
	return markup.Parts{topicViews(v, d.Topic), markup.El("div", markup.Class("card"), d.Render()), widget.ButtonLink("Browse from this offset", following)}
}

// truncatedHeader is true if the response of listRecords may lack matches. An array has no field to report that.
const truncatedHeader = "Kvorum-Scan-Truncated"

func (c *Console) listRecords(w http.ResponseWriter, r *http.Request) {
	q, err := recordlist.Parse(r.PathValue("topic"), r.URL.Query(), time.Now())
	if err != nil {
		c.failRead(w, r, badRequestError{err})
		return
	}
	var records []admin.Record
	var truncated bool
	if _, err := c.withCluster(r, func(v *pageRequest) (err error) {
		records, truncated, err = recordlist.Load(v.ctx, v.cluster, q)
		return err
	}); err != nil {
		c.failRead(w, r, err)
		return
	}
	w.Header().Set(truncatedHeader, strconv.FormatBool(truncated))
	writeJSON(w, http.StatusOK, records)
}
