"""Usage: members.py BOOTSTRAP TOPIC GROUP COUNT [KEY=VALUE...]

Runs COUNT librdkafka consumers that repeatedly join and leave a group until standard input is closed.
Prints their events in the same format as Members.java.
"""
import random
import sys
import threading
import time

from confluent_kafka import Consumer, KafkaException, TopicPartition

bootstrap, topic, group, count = sys.argv[1], sys.argv[2], sys.argv[3], int(sys.argv[4])
configs = dict(arg.split("=", 1) for arg in sys.argv[5:])
ended = threading.Event()
output_lock = threading.Lock()


def log(member, event, partition, offset=0):
    with output_lock:
        print(time.time_ns() // 1000, member, event, partition, offset, flush=True)


def read(consumer, name):
    next_offsets = {}
    for message in consumer.consume(500, 0.1):
        if message.error():
            print(name, message.error(), file=sys.stderr)
            continue
        log(name, "polled", message.partition(), message.offset())
        next_offsets[message.partition()] = message.offset() + 1
    if not next_offsets:
        return
    try:
        for p in consumer.commit(offsets=[TopicPartition(topic, p, o) for p, o in next_offsets.items()], asynchronous=False):
            if p.error is None:
                log(name, "committed", p.partition, p.offset)
    except KafkaException as e:
        print(name, "cannot commit:", e, file=sys.stderr)


def run_member(member):
    rng, life = random.Random(member), 0
    while not ended.is_set():
        name = f"librdkafka{member}-{life}"
        callback = lambda event: lambda _, partitions: [log(name, event, p.partition) for p in partitions]
        consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": group, "group.protocol": "consumer",
                             "auto.offset.reset": "earliest", "enable.auto.commit": False, **configs})
        consumer.subscribe([topic], on_assign=callback("assigned"), on_revoke=callback("revoked"), on_lost=callback("lost"))
        while life == 0 and not consumer.assignment() and not ended.is_set():
            read(consumer, name)
        until = time.time() + rng.uniform(3, 12)
        while time.time() < until and not ended.is_set():
            read(consumer, name)
        consumer.close()
        life += 1


threads = [threading.Thread(target=run_member, args=(member,)) for member in range(count)]
for t in threads:
    t.start()
sys.stdin.read()
ended.set()
for t in threads:
    t.join()
