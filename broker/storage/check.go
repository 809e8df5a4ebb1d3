package storage

import (
	"kvorum/broker/storage/producer"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// settings is a LogConfig together with the validation rules derived from it.
type settings struct {
	LogConfig
	rules batch.Rules
}

func newSettings(c LogConfig) *settings {
	codec, keep, err := batch.ParseCompressionType(c.CompressionType)
	if err != nil {
		panic("storage: config validation accepted an invalid value: " + err.Error())
	}
	compression := codec.Default()
	if c.CompressionLevel != nil {
		compression.Level = *c.CompressionLevel
	}
	return &settings{LogConfig: c, rules: batch.Rules{
		Compression: compression, KeepCodec: keep,
		MaxSize: int(c.MaxMessageBytes), MaxRecordSize: int(c.MaxRecordBytes),
		Compacted: c.Compact, LogAppendTime: c.LogAppendTime,
		MaxBeforeMs: c.TimestampBeforeMs, MaxAfterMs: c.TimestampAfterMs,
	}}
}

// validated is an append that has passed validation.
type validated struct {
	records         []byte
	logAppendTimeMs int64
}

// check validates an append before the log's lock is taken. A client's batch is validated record by record and may need to be recompressed. Batches
// from this broker's coordinators only need to be complete and within max.message.bytes.
func (c *settings) check(records []byte, o AppendOptions) (validated, error) {
	if o.Origin == producer.Client {
		p, err := c.rules.Validate(records, o.NowMs)
		return validated{records: p.Batch, logAppendTimeMs: p.LogAppendTimeMs}, err
	}
	if len(records) == 0 {
		return validated{}, errcode.New(errcode.InvalidRecord, "no records to append")
	}
	for v, err := range batch.All(records) {
		if err != nil {
			return validated{}, wireError(err)
		}
		if int64(v.Size()) > c.MaxMessageBytes {
			return validated{}, errcode.New(errcode.MessageTooLarge, "batch of %d bytes exceeds max.message.bytes (%d)", v.Size(),
				c.MaxMessageBytes)
		}
	}
	return validated{records: records, logAppendTimeMs: -1}, nil
}
