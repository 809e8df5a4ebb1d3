package protocol

import (
	"cmp"
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol/errcode"
)

// Failure returns a response that fails the whole request with err, like getErrorResponse in Apache Kafka's request classes. It sets the top-level
// error if the response has one, and the error of every item if it does not or if Apache Kafka sets both. It supports every API. The only response
// without any error field is DescribeLogDirs before version 3, which is empty, as in Apache Kafka.
func Failure(r *Request, err error) kmsg.Response {
	code, message := errcode.From(err)
	resp := r.Response()
	setError(reflect.ValueOf(resp).Elem(), code, message)
	switch req := r.Body.(type) {
	case *kmsg.DeleteTopicsRequest:
		failDeleteTopics(req, resp.(*kmsg.DeleteTopicsResponse), int16(code), message)
	case *kmsg.CreateACLsRequest:
		failCreateACLs(req, resp.(*kmsg.CreateACLsResponse), int16(code), message)
	case *kmsg.DeleteACLsRequest:
		failDeleteACLs(req, resp.(*kmsg.DeleteACLsResponse), int16(code), message)
	case *kmsg.AlterUserSCRAMCredentialsRequest:
		failAlterUserSCRAM(req, resp.(*kmsg.AlterUserSCRAMCredentialsResponse), int16(code), message)
	case *kmsg.AlterReplicaLogDirsRequest:
		failAlterReplicaLogDirs(req, resp.(*kmsg.AlterReplicaLogDirsResponse), int16(code))
	case *kmsg.FetchRequest:
		failFetch(req, resp.(*kmsg.FetchResponse), int16(code))
	default:
		from, to := reflect.ValueOf(r.Body).Elem(), reflect.ValueOf(resp).Elem()
		failItems(from, to, failedLists(from.Type(), to.Type(), code, message))
	}
	return resp
}

// setError sets the ErrorCode and ErrorMessage fields of a struct, if it has them, and sets the fields in unknownOnError to -1.
func setError(v reflect.Value, code errcode.Code, message *string) {
	for i := range v.NumField() {
		f := v.Field(i)
		switch name := v.Type().Field(i).Name; {
		case name == "ErrorCode":
			f.SetInt(int64(code))
		case name == "ErrorMessage" && message != nil:
			if f.Kind() == reflect.String {
				f.SetString(*message)
			} else {
				f.Set(reflect.ValueOf(message))
			}
		case unknownOnError[name] && f.CanInt():
			f.SetInt(-1)
		}
	}
}

// unknownOnError is the set of fields that are -1 in an error response, regardless of their schema defaults.
var unknownOnError = map[string]bool{
	"BaseOffset": true, "Offset": true, "EndOffset": true, "LowWatermark": true, "StartOffset": true,
	"NodeID": true, "Port": true, "ProducerID": true, "ProducerEpoch": true,
}

// requestListNames maps the name of a response array to the name of the corresponding request array, if the names differ.
var requestListNames = map[string]string{"Coordinators": "CoordinatorKeys", "TransactionStates": "TransactionalIDs"}

// failedList describes how to build a response array from the corresponding request array. Fields are looked up by name only once, because a denied
// request can have a million items.
type failedList struct {
	fieldPair
	result   reflect.Value // an element with its defaults and the error
	identity []fieldPair
	inner    []failedList
}

// fieldPair holds the indexes of a request field and a response field. from is wholeItem for a scalar item, such as a name or a partition.
type fieldPair struct{ from, to int }

const wholeItem = -1

// failedLists returns the response arrays that correspond to a request array. Other arrays, such as a group's members, stay empty.
func failedLists(req, resp reflect.Type, code errcode.Code, message *string) (lists []failedList) {
	for i := range resp.NumField() {
		field := resp.Field(i)
		if field.Type.Kind() != reflect.Slice || field.Type.Elem().Kind() != reflect.Struct {
			continue
		}
		items, found := req.FieldByName(cmp.Or(requestListNames[field.Name], field.Name))
		if !found && field.Name == "Groups" {
			items, found = req.FieldByName("GroupIDs") // share group requests
		}
		if !found || items.Type.Kind() != reflect.Slice {
			continue
		}
		item, result := items.Type.Elem(), field.Type.Elem()
		l := failedList{fieldPair: fieldPair{items.Index[0], i}, result: reflect.New(result).Elem(), identity: identityOf(item, result)}
		if r, ok := l.result.Addr().Interface().(interface{ Default() }); ok {
			r.Default()
		}
		setError(l.result, code, message)
		if item.Kind() == reflect.Struct {
			l.inner = failedLists(item, result, code, message)
		}
		lists = append(lists, l)
	}
	return lists
}

// failItems adds one element per request item to each of the lists, with the item's identity and the error, recursively.
func failItems(req, resp reflect.Value, lists []failedList) {
	for i := range lists {
		l := &lists[i]
		items, results := req.Field(l.from), resp.Field(l.to)
		results.Set(reflect.MakeSlice(results.Type(), items.Len(), items.Len()))
		for j := range items.Len() {
			item, result := items.Index(j), results.Index(j)
			result.Set(l.result)
			for _, pair := range l.identity {
				from, to := item, result.Field(pair.to)
				if pair.from != wholeItem {
					from = item.Field(pair.from)
				}
				if from.Kind() != to.Kind() {
					from = from.Addr()
				}
				to.Set(from)
			}
			failItems(item, result, l.inner)
		}
	}
}

// identity lists the fields that identify an item.
var identity = []string{"Topic", "TopicID", "Partition", "Group", "GroupID", "MemberID", "InstanceID", "TransactionalID", "ProducerID",
	"ResourceType", "ResourceName", "Type", "Name"}

// identityOf returns the identifying fields to copy from a request item to its result. A scalar item is stored in the first field of the same type.
func identityOf(item, result reflect.Type) (pairs []fieldPair) {
	for i := range result.NumField() {
		to := result.Field(i)
		if item.Kind() != reflect.Struct {
			if to.Type == item && to.Name != "ErrorMessage" {
				return []fieldPair{{wholeItem, i}}
			}
			continue
		}
		from, found := item.FieldByName(to.Name)
		if found && slices.Contains(identity, to.Name) && (to.Type == from.Type || to.Type == reflect.PointerTo(from.Type)) {
			pairs = append(pairs, fieldPair{from.Index[0], i})
		}
	}
	return pairs
}

// failDeleteTopics fails each topic. Before version 6, the request has only topic names.
func failDeleteTopics(req *kmsg.DeleteTopicsRequest, resp *kmsg.DeleteTopicsResponse, code int16, message *string) {
	for i := range req.TopicNames {
		t := kmsg.NewDeleteTopicsResponseTopic()
		t.Topic, t.ErrorCode, t.ErrorMessage = &req.TopicNames[i], code, message
		resp.Topics = append(resp.Topics, t)
	}
	for i := range req.Topics {
		t := kmsg.NewDeleteTopicsResponseTopic()
		t.Topic, t.TopicID, t.ErrorCode, t.ErrorMessage = req.Topics[i].Topic, req.Topics[i].TopicID, code, message
		resp.Topics = append(resp.Topics, t)
	}
}

// failCreateACLs fails each creation. Results are matched to creations by position.
func failCreateACLs(req *kmsg.CreateACLsRequest, resp *kmsg.CreateACLsResponse, code int16, message *string) {
	for range req.Creations {
		r := kmsg.NewCreateACLsResponseResult()
		r.ErrorCode, r.ErrorMessage = code, message
		resp.Results = append(resp.Results, r)
	}
}

func failDeleteACLs(req *kmsg.DeleteACLsRequest, resp *kmsg.DeleteACLsResponse, code int16, message *string) {
	for range req.Filters {
		r := kmsg.NewDeleteACLsResponseResult()
		r.ErrorCode, r.ErrorMessage = code, message
		resp.Results = append(resp.Results, r)
	}
}

// failAlterUserSCRAM adds one result per user, regardless of the number of changes for that user.
func failAlterUserSCRAM(req *kmsg.AlterUserSCRAMCredentialsRequest, resp *kmsg.AlterUserSCRAMCredentialsResponse, code int16, message *string) {
	seen := make(map[string]bool)
	add := func(user string) {
		if seen[user] {
			return
		}
		seen[user] = true
		r := kmsg.NewAlterUserSCRAMCredentialsResponseResult()
		r.User, r.ErrorCode, r.ErrorMessage = user, code, message
		resp.Results = append(resp.Results, r)
	}
	for i := range req.Deletions {
		add(req.Deletions[i].Name)
	}
	for i := range req.Upsertions {
		add(req.Upsertions[i].Name)
	}
}

// failAlterReplicaLogDirs fails each partition. The request is grouped by directory, but the response by topic.
func failAlterReplicaLogDirs(req *kmsg.AlterReplicaLogDirsRequest, resp *kmsg.AlterReplicaLogDirsResponse, code int16) {
	for i := range req.Dirs {
		for j := range req.Dirs[i].Topics {
			from := &req.Dirs[i].Topics[j]
			t := kmsg.NewAlterReplicaLogDirsResponseTopic()
			t.Topic = from.Topic
			for _, id := range from.Partitions {
				p := kmsg.NewAlterReplicaLogDirsResponseTopicPartition()
				p.Partition, p.ErrorCode = id, code
				t.Partitions = append(t.Partitions, p)
			}
			resp.Topics = append(resp.Topics, t)
		}
	}
}

// failFetch also sets the error on every partition before version 13, for clients that ignore the top-level error.
func failFetch(req *kmsg.FetchRequest, resp *kmsg.FetchResponse, code int16) {
	resp.SessionID = 0
	if req.Version >= 13 {
		return
	}
	for i := range req.Topics {
		t := kmsg.NewFetchResponseTopic()
		t.Topic = req.Topics[i].Topic
		for j := range req.Topics[i].Partitions {
			p := kmsg.NewFetchResponseTopicPartition()
			p.Partition, p.ErrorCode = req.Topics[i].Partitions[j].Partition, code
			p.HighWatermark, p.RecordBatches = -1, []byte{}
			t.Partitions = append(t.Partitions, p)
		}
		resp.Topics = append(resp.Topics, t)
	}
}
