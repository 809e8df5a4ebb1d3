"""librdkafka by confluent-kafka: members.py BOOTSTRAP TOPIC GROUP COUNT [KEY=VALUE...]

Consumers that come and go until the input ends. It prints what happens to them, as Members.java does.
"""
import random
import sys
import threading
import time

from confluent_kafka import Consumer, KafkaException, TopicPartition

bootstrap, topic, group, count = sys.argv[1], sys.argv[2], sys.argv[3], int(sys.argv[4])
configs = dict(arg.split("=", 1) for arg in sys.argv[5:])
ended = threading.Event()
speaking = threading.Lock()


def say(member, what, partition, offset=0):
    with speaking:
        print(time.time_ns() // 1000, member, what, partition, offset, flush=True)


def read(consumer, name):
    following = {}
    for message in consumer.consume(500, 0.1):
        if message.error():
            print(name, message.error(), file=sys.stderr)
            continue
        say(name, "polled", message.partition(), message.offset())
        following[message.partition()] = message.offset() + 1
    if not following:
        return
    try:
        for p in consumer.commit(offsets=[TopicPartition(topic, p, o) for p, o in following.items()], asynchronous=False):
            if p.error is None:
                say(name, "committed", p.partition, p.offset)
    except KafkaException as e:
        print(name, "cannot commit:", e, file=sys.stderr)


def live(member):
    draw, life = random.Random(member), 0
    while not ended.is_set():
        name = f"librdkafka{member}-{life}"
        tell = lambda what: lambda _, partitions: [say(name, what, p.partition) for p in partitions]
        consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": group, "group.protocol": "consumer",
                             "auto.offset.reset": "earliest", "enable.auto.commit": False, **configs})
        consumer.subscribe([topic], on_assign=tell("assigned"), on_revoke=tell("revoked"), on_lost=tell("lost"))
        until = time.time() + draw.uniform(3, 12)
        while time.time() < until and not ended.is_set():
            read(consumer, name)
        consumer.close()
        life += 1


threads = [threading.Thread(target=live, args=(member,)) for member in range(count)]
for t in threads:
    t.start()
sys.stdin.read()
ended.set()
for t in threads:
    t.join()
