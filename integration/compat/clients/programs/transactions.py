"""librdkafka via confluent-kafka: transactions.py BOOTSTRAP TOPIC GROUP COUNT CODEC...

Aborts a transaction that has one record in TOPIC. Then commits a transaction that has COUNT records
per codec and sets the offset of GROUP for partition 0 to COUNT.
"""
import sys

from confluent_kafka import Consumer, Producer, TopicPartition

bootstrap, topic, group, count = sys.argv[1], sys.argv[2], sys.argv[3], int(sys.argv[4])
codecs = sys.argv[5:]

consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": group, "enable.auto.commit": False})
producer = Producer({"bootstrap.servers": bootstrap, "transactional.id": "librdkafka"})
producer.init_transactions(60)


def offset(to):
    producer.send_offsets_to_transaction([TopicPartition(topic, 0, to)], consumer.consumer_group_metadata(), 60)


producer.begin_transaction()
producer.produce(topic, value="aborted")
offset(count + 1)
producer.abort_transaction(60)

producer.begin_transaction()
for codec in codecs:
    for i in range(count):
        producer.produce(topic, key=f"{codec}-{i}", value=f"value-{codec}-{i}")
offset(count)
producer.commit_transaction(60)

consumer.close()
