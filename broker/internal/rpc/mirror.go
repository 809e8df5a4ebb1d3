package rpc

import (
	"context"
	"reflect"

	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/protocol/mirror"
)

// ReportMirror sends a report to the active controller. During a rolling upgrade, that controller may reject the fields that it does not know. The report is
// then repeated without them, so that they cannot hold up a failover.
func ReportMirror(ctx context.Context, do Do, r mirror.Report) (result mirror.ReportResult, err error) {
	_, err = Document(ctx, do, protocol.KeyReportMirror, "", r, &result)
	if essentials := r.Essentials(); errcode.CodeOf(err) == errcode.InvalidRequest && !reflect.DeepEqual(essentials, r) {
		_, err = Document(ctx, do, protocol.KeyReportMirror, "", essentials, &result)
	}
	return result, err
}
