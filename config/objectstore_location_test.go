package config_test

import (
	"fmt"
	"strings"
	"testing"

	"kvorum/config/objectstore"
)

func TestURLRoundTrip(t *testing.T) {
	for text, want := range map[string]objectstore.Location{
		"s3://b/": {S3: objectstore.S3{Bucket: "b"}},
		"azblob://box/a?account=acc&endpoint=http://h/acc": {Azure: objectstore.Azure{Container: "box", Account: "acc", Endpoint: "http://h/acc"}, Prefix: "a/"},
		"s3://b/a/c":                   {S3: objectstore.S3{Bucket: "b"}, Prefix: "a/c/"},
		"s3://b//a/":                   {S3: objectstore.S3{Bucket: "b"}, Prefix: "/a/"},
		"s3://b?raw-prefix=c1-":        {S3: objectstore.S3{Bucket: "b"}, Prefix: "c1-"},
		"file:///mnt/a%20b/?prefix=c1": {Directory: "/mnt/a b", Prefix: "c1/"},
		"s3://b?endpoint=http://h:9000&region=r&path-style=true": {S3: objectstore.S3{Bucket: "b", Endpoint: "http://h:9000", Region: "r", PathStyle: true}},
	} {
		for _, text := range []string{text, want.String()} {
			if got, err := objectstore.ParseURL(text); got != want || err != nil {
				t.Errorf("%s: got %#v, %v", text, got, err)
			}
		}
	}
}

func TestInvalidURLIsRejectedWithoutItsSecrets(t *testing.T) {
	for text := range strings.FieldsSeq(`/mnt s3:b s3:// s3://h:9000/b s3://id:hunter2@b s3://id:hunter2/x@b s3://b?secret=hunter2 s3://b?path-style=maybe
		s3://b?endpoint=http://id:hunter2@h s3://b?region=a&region=b s3://b/a?raw-prefix=c s3://b#a gs://b file://mnt/a file:///a?prefix=../b file:///a?region=r
		azblob:// azblob://a.example/box azblob://box?sig=hunter2 azblob://box?account=hunter2.x/ azblob://box?endpoint=https://h?sig=hunter2`) {
		if _, err := objectstore.ParseURL(text); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v", text, err)
		}
	}
	l := objectstore.Location{S3: objectstore.S3{Bucket: "b", SecretAccessKey: "hunter2"}, Azure: objectstore.Azure{AccountKey: "hunter2"}}
	if text := fmt.Sprintf("%v %+v %+v", l, l.S3, l.Azure); strings.Contains(text, "hunter2") {
		t.Error(text)
	}
}

func TestSameStore(t *testing.T) {
	other := objectstore.Location{Azure: objectstore.Azure{Container: "box", Account: "acc"}, Prefix: "new/"}
	for text, want := range map[string]bool{
		"azblob://box/old": true, "azblob://box?account=acc": true, "azblob://box?endpoint=https://acc.blob.core.windows.net/": true,
		"azblob://box?account=other": false, "azblob://other?account=acc": false, "azblob://box?endpoint=https://h": false, "s3://box": false,
	} {
		if l, err := objectstore.ParseURL(text); err != nil || l.SameStore(other) != want {
			t.Errorf("%s: got %v, %v", text, !want, err)
		}
	}
}
