"""librdkafka or kafka-python: follow.py LIBRARY BOOTSTRAP GROUP TOPIC...

Consumes in GROUP and prints "TOPIC OFFSET VALUE" for each record, until standard input is closed.
LIBRARY is "librdkafka", or the directory in which kafka-python is installed.
"""
import select
import sys

library, bootstrap, group, *topics = sys.argv[1:]


def running():
    return not select.select([sys.stdin], [], [], 0)[0]


if library == "librdkafka":
    from confluent_kafka import Consumer

    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": group, "auto.offset.reset": "earliest"})
    consumer.subscribe(topics)
    while running():
        message = consumer.poll(1)
        if message is None:
            continue
        if message.error():
            sys.exit(str(message.error()))
        print(message.topic(), message.offset(), message.value().decode(), flush=True)
else:
    sys.path.insert(0, library)
    import six

    # Python 3.12 cannot import the copy of six in kafka-python 2.0.2.
    sys.modules["kafka.vendor.six.moves"] = six.moves
    import kafka

    # Release 2.0.2 cannot infer a broker's release from the API versions of Kafka 4.
    options = {"api_version": (2, 1, 0)} if kafka.__version__ == "2.0.2" else {}
    consumer = kafka.KafkaConsumer(*topics, bootstrap_servers=bootstrap, group_id=group, auto_offset_reset="earliest", **options)
    while running():
        for records in consumer.poll(timeout_ms=1000).values():
            for record in records:
                # Release 2.0.2 returns transaction markers, which are the only records with a key in this test.
                print(record.topic, record.offset, "marker" if record.key else record.value.decode(), flush=True)
