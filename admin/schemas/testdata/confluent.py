# Writes confluent.json: the output of Confluent's serializers for these values.
#   pip install 'confluent-kafka[avro,protobuf,json,schemaregistry]' grpcio-tools
#   python -m grpc_tools.protoc -I. --python_out=/tmp golden.proto && PYTHONPATH=/tmp python confluent.py > confluent.json
import datetime
import decimal
import json

import golden_pb2
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import json_format

client = SchemaRegistryClient.new_client({"url": "mock://"})
context = SerializationContext("orders", MessageField.VALUE)
cases = []


def add(kind, schema, value, data, message=""):
    cases.append({"type": kind, "schema": schema, "message": message, "value": value, "data": data.hex()})


def avro(schema, value, text):
    text_of_schema = json.dumps(schema)
    add("AVRO", text_of_schema, text, AvroSerializer(client, text_of_schema)(value, context))


order = {"type": "record", "name": "Order", "namespace": "shop", "fields": [
    {"name": "id", "type": "long"},
    {"name": "by", "type": ["null", {"type": "record", "name": "Customer", "fields": [{"name": "name", "type": "string"}]}], "default": None},
    {"name": "state", "type": {"type": "enum", "name": "State", "symbols": ["NEW", "PAID"]}},
    {"name": "sum", "type": {"type": "bytes", "logicalType": "decimal", "precision": 10, "scale": 2}},
    {"name": "at", "type": {"type": "long", "logicalType": "timestamp-millis"}},
    {"name": "day", "type": {"type": "int", "logicalType": "date"}},
    {"name": "tags", "type": {"type": "array", "items": "string"}, "default": []},
    {"name": "sizes", "type": {"type": "map", "values": ["int", "string"]}},
    {"name": "md5", "type": {"type": "fixed", "name": "MD5", "size": 2}},
    {"name": "ratio", "type": "float"},
]}
at = datetime.datetime(2026, 1, 31, 12, 0, 0, 500000, tzinfo=datetime.timezone.utc)
avro(order, {"id": 7, "by": {"name": "Köln"}, "state": "PAID", "sum": decimal.Decimal("-12.50"), "at": at, "day": at.date(),
             "tags": ["a", ""], "sizes": {"a": 1, "b": "x"}, "md5": b"\x00\xff", "ratio": 0.1},
     '{"id":7,"by":{"shop.Customer":{"name":"Köln"}},"state":"PAID","sum":-12.5,"at":"2026-01-31T13:00:00.5+01:00","day":"2026-01-31",'
     '"tags":["a",""],"sizes":{"a":{"int":1},"b":"x"},"md5":"\\u0000\\u00ff","ratio":0.1}')
avro(order, {"id": -1, "state": "NEW", "sum": decimal.Decimal("0"), "at": at, "day": at.date(), "sizes": {}, "md5": b"ab", "ratio": -2},
     '{"id":-1,"state":"NEW","sum":0,"at":1769860800500,"day":20484,"sizes":{},"md5":"ab","ratio":-2}')
avro("string", "customer-7", '"customer-7"')

schema = open("golden.proto").read()


def protobuf(message, text, name):
    data = ProtobufSerializer(type(message), client, {"use.deprecated.format": False})(json_format.Parse(text, message), context)
    add("PROTOBUF", schema, text, data, name)


protobuf(golden_pb2.Customer(), '{"name":"Al"}', "")
protobuf(golden_pb2.Order.Line(), '{"sku":"A","count":-3}', "Order.Line")
protobuf(golden_pb2.Order(), '{"id":"9007199254740993","state":"PAID","lines":[{"sku":"A","count":2},{}],"sizes":[1,-1,300],"rates":{"a":1.5},'
         '"at":"2026-01-31T12:00:00.5Z","extra":{"a":[1,"b",null]},"nick":"","cardNumber":"","by":{"name":"Al"},"raw":"AP8=","age":0}', "shop.Order")

schema = '{"type":"object","properties":{"id":{"type":"integer"}},"required":["id"]}'
add("JSON", schema, '{"id": 7, "tags": ["a"]}', JSONSerializer(schema, client, conf={"auto.register.schemas": True})({"id": 7, "tags": ["a"]}, context)
    .replace(b'": ', b'":').replace(b', "', b',"'))
print(json.dumps(cases, indent=1, ensure_ascii=False))
