"""Produces and consumes with librdkafka until its standard input is closed, and prints the partition of each record, and each error.

Arguments: OUTPUT_TOPIC PARTITIONS INPUT_TOPIC GROUP TRANSACTIONAL_ID CONFIG=VALUE...
"""
import os
import sys
import threading
import time

from confluent_kafka import Consumer, KafkaException, Producer

output_topic, partitions, input_topic, group, transactional_id = sys.argv[1:6]
configs = dict(arg.split("=", 1) for arg in sys.argv[6:])


def report(role, error, partition):
    line = f"{role} {partition}\n" if error is None else f"error {role}: {error}\n"
    os.write(1, line.encode())  # A single write keeps the lines of the two threads apart.


def produce():
    producer = Producer(configs)
    while True:
        for partition in range(int(partitions)):
            producer.produce(output_topic, b"record", partition=partition, on_delivery=lambda error, record: report("producer", error, record.partition()))
        time.sleep(0.1)
        producer.poll(0)


def transact():
    producer = Producer({**configs, "transactional.id": transactional_id})
    producer.init_transactions()
    while True:
        producer.begin_transaction()
        try:
            for partition in range(int(partitions)):
                producer.produce(output_topic, b"record", partition=partition)
            producer.commit_transaction()
            for partition in range(int(partitions)):
                report("transactions", None, partition)
        except KafkaException as error:
            report("transactions", error, None)
            producer.abort_transaction()
        time.sleep(0.1)


def consume():
    consumer = Consumer({**configs, "group.id": group})
    consumer.subscribe([input_topic])
    while True:
        record = consumer.poll(0.1)
        if record is not None:
            report("consumer", record.error(), record.partition())


threading.Thread(target=produce).start()
threading.Thread(target=consume).start()
threading.Thread(target=transact).start()
sys.stdin.read()
os._exit(0)
