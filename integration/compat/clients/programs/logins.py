"""librdkafka via confluent-kafka: logins.py CASES

CASES is a JSON array. Each entry has an address and an authentication method. For each entry, a client produces
records to a topic, consumes them in a group, and then tries to produce to a forbidden topic. The program prints
one line of JSON per entry, with the authorization error or with any unexpected error that occurred before it.
"""
import json
import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor

from confluent_kafka import Consumer, KafkaException, Producer


def settings(entry):
    out = {"bootstrap.servers": entry["address"], "ssl.ca.location": entry["ca"]}
    if entry["certificate"]:
        return {**out, "security.protocol": "SSL", "ssl.certificate.location": entry["certificate"],
                "ssl.key.location": entry["certificate"]}
    out.update({"security.protocol": "SASL_SSL", "sasl.mechanisms": entry["mechanism"]})
    if entry["mechanism"] == "OAUTHBEARER":
        out["oauth_cb"] = lambda _: (entry["token"], time.time() + 3600)
    else:
        out.update({"sasl.username": entry["user"], "sasl.password": entry["password"]})
    return out


def write(producer, topic, value):
    """Produces one record and returns its delivery error, or None on success."""
    errors = []
    producer.produce(topic, value=value, on_delivery=lambda err, _: errors.append(err))
    producer.flush()
    return errors[0]


def produce(entry):
    producer = Producer(settings(entry))
    for i in range(entry["records"]):
        if err := write(producer, entry["name"], str(i)):
            raise KafkaException(err)
        time.sleep(entry["pause"] / 1000)
    err = write(producer, entry["forbidden"], "denied")
    return err.name() if err else "nothing"


def consume(entry):
    consumer = Consumer({**settings(entry), "group.id": entry["name"], "auto.offset.reset": "earliest"})
    consumer.subscribe([entry["name"]])
    value = None
    while value != str(entry["records"] - 1).encode():
        if message := consumer.poll(1):
            if message.error():
                raise KafkaException(message.error())
            value = message.value()
    consumer.close()


def run_case(entry, reading):
    outcome = {"name": entry["name"]}
    try:
        outcome["denied"] = produce(entry)
        reading.result()
    except Exception as err:  # pylint: disable=broad-except
        outcome["wrong"] = repr(err)
    print(json.dumps(outcome), flush=True)


entries = json.loads(sys.argv[1])
pool = ThreadPoolExecutor(2 * len(entries))
for future in [pool.submit(run_case, one, pool.submit(consume, one)) for one in entries]:
    future.result()
os._exit(0)  # a consumer may still be waiting for records that could not be produced
