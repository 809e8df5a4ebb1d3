"""Produces to and consumes from the topic orders-0 until standard input is closed."""

import select
import sys

from confluent_kafka import Consumer, Producer

producer = Producer({"bootstrap.servers": sys.argv[1], "client.id": "librdkafka-producer"})
consumer = Consumer({"bootstrap.servers": sys.argv[1], "client.id": "librdkafka-consumer", "group.id": "librdkafka"})
consumer.subscribe(["orders-0"])
while not select.select([sys.stdin], [], [], 0.1)[0]:
    producer.produce("orders-0", b"an order")
    producer.poll(0)
    consumer.consume(100, 0)
producer.flush()
consumer.close()
