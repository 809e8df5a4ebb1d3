"""Produces and consumes with librdkafka until its standard input is closed, and prints the partition of each record.

Arguments: OUTPUT_TOPIC PARTITIONS INPUT_TOPIC GROUP CONFIG=VALUE...
"""
import os
import sys
import threading
import time

from confluent_kafka import Consumer, Producer

output_topic, partitions, input_topic, group = sys.argv[1:5]
configs = dict(arg.split("=", 1) for arg in sys.argv[5:])


def report(role, error, record):
    if error is None:
        os.write(1, f"{role} {record.partition()}\n".encode())  # A single write keeps the lines of the two threads apart.


def produce():
    producer = Producer(configs)
    while True:
        for partition in range(int(partitions)):
            producer.produce(output_topic, b"record", partition=partition, on_delivery=lambda error, record: report("producer", error, record))
        time.sleep(0.1)
        producer.poll(0)


def consume():
    consumer = Consumer({**configs, "group.id": group})
    consumer.subscribe([input_topic])
    while True:
        record = consumer.poll(0.1)
        if record is not None:
            report("consumer", record.error(), record)


threading.Thread(target=produce).start()
threading.Thread(target=consume).start()
sys.stdin.read()
os._exit(0)
