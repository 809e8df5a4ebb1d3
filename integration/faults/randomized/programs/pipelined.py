"""Usage: pipelined.py BOOTSTRAP TOPIC PARTITIONS [KEY=VALUE...]

Produces 0, 1, 2... to each partition until standard input is closed, using an idempotent librdkafka producer
with the maximum number of requests in flight. Prints the number of records per partition once all are acknowledged.
"""
import sys
import threading
import time

from confluent_kafka import Producer

bootstrap, topic, partitions = sys.argv[1], sys.argv[2], int(sys.argv[3])
configs = dict(arg.split("=", 1) for arg in sys.argv[4:])
failed = []
producer = Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True, "max.in.flight": 5, "linger.ms": 0,
                     "batch.num.messages": 5, "socket.timeout.ms": 10000, "reconnect.backoff.max.ms": 500, **configs})
over = threading.Event()
threading.Thread(target=lambda: (sys.stdin.read(), over.set()), daemon=True).start()
count = 0
while not over.is_set() and not failed:
    for partition in range(partitions):
        producer.produce(topic, value=str(count), partition=partition, on_delivery=lambda err, _: failed.append(str(err)) if err else None)
    count += 1
    producer.poll(0)
    time.sleep(0.001 if len(producer) < 10000 else 0.1)
left = producer.flush(120)
if failed or left:
    sys.exit(f"{len(failed)} records failed and {left} are still queued: {failed[:1]}")
print(count)
