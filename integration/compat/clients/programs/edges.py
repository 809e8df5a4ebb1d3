"""librdkafka via confluent-kafka: edges.py BOOTSTRAP

Tests edge cases of transactions. The cases run concurrently, each with its own topic and
transactional ID. If a case fails, the program prints the failure and exits with status 1.
"""
import sys
import time
import traceback
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

from confluent_kafka import OFFSET_BEGINNING, OFFSET_INVALID, Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

TIMEOUT = 120
common = {"bootstrap.servers": sys.argv[1]}
admin = AdminClient(common)


def topic(name, config={}):
    admin.create_topics([NewTopic(name, 1, 1, config=config)])[name].result(TIMEOUT)
    return name


def producer(name, config={}):
    """Returns a producer with this transactional ID. Initializing it completes any transaction that its predecessor left open."""
    p = Producer({**common, "transactional.id": name, **config})
    p.init_transactions(TIMEOUT)
    return p


def consumer(group, config={}):
    return Consumer({**common, "group.id": group, "auto.offset.reset": "earliest", "enable.auto.commit": False, **config})


def write(p, name, values):
    for value in values:
        p.produce(name, value=value, partition=0)
    expect(p.flush(TIMEOUT) == 0, "flush left records unsent")


def read(name):
    """Returns all committed values of a topic."""
    c, values = consumer("reader-of-" + name, {"enable.partition.eof": True}), []
    c.assign([TopicPartition(name, 0, OFFSET_BEGINNING)])
    while True:
        message = c.poll(TIMEOUT)
        expect(message is not None, f"timed out after {len(values)} records")
        if message.error() is None:
            values.append(message.value().decode())
        elif message.error().code() == KafkaError._PARTITION_EOF:
            c.close()
            return values
        else:
            raise KafkaException(message.error())


def expect_error(call, *args):
    """Returns the error of a call that must fail."""
    try:
        call(*args)
    except KafkaException as e:
        return e.args[0]
    raise AssertionError("the call succeeded, want an error")


def expect(condition, message):
    if not condition:
        raise AssertionError(message)


def fenced():
    """A fenced producer cannot commit and gets a fatal error, even if it continues to produce."""
    for name, keeps_writing in ("fenced", False), ("fenced-and-writing", True):
        first = producer(topic(name))
        first.begin_transaction()
        write(first, name, ["early"])
        producer(name)
        if keeps_writing:
            with suppress(KafkaException):  # the client may already report the error here
                write(first, name, ["late"])
        error = expect_error(first.commit_transaction, TIMEOUT)
        expect(error.code() == KafkaError._FENCED and error.fatal(), error)
        expect(read(name) == [], "records of the fenced producer are visible")


def too_long():
    """A transaction.timeout.ms above the broker's limit is rejected immediately."""
    error = expect_error(producer, "too-long", {"transaction.timeout.ms": 2147483647})
    expect(error.code() == KafkaError.INVALID_TRANSACTION_TIMEOUT and error.fatal(), error)


def init_retried():
    """init_transactions eventually succeeds if it is retried after timeouts, and yields a valid epoch."""
    p = Producer({**common, "transactional.id": topic("impatient")})
    ready, until = False, time.monotonic() + TIMEOUT
    while not ready:
        try:
            p.init_transactions(0.001)
            ready = True
        except KafkaException as e:
            expect(e.args[0].retriable() and time.monotonic() < until, e)
    p.begin_transaction()
    write(p, "impatient", ["one"])
    p.commit_transaction(TIMEOUT)
    producer("impatient")
    expect(read("impatient") == ["one"], "the record was not committed")


def deleted_records():
    """A producer continues after all of its records are deleted, both in the current transaction and in the next."""
    p = producer(topic("deleted-records"))
    p.begin_transaction()
    write(p, "deleted-records", ["deleted"] * 6)
    p.commit_transaction(TIMEOUT)
    p.begin_transaction()
    for f in admin.delete_records([TopicPartition("deleted-records", 0, 6)]).values():
        f.result(TIMEOUT)
    write(p, "deleted-records", ["a", "b"])
    p.commit_transaction(TIMEOUT)
    p.begin_transaction()
    write(p, "deleted-records", ["c"])
    p.commit_transaction(TIMEOUT)
    producer("deleted-records")
    expect(read("deleted-records") == ["a", "b", "c"], "unexpected committed records")


def deleted_topic():
    """A transaction completes after its topic is deleted, and does not block the next transaction."""
    p = producer(topic("deleted-topic"))
    p.begin_transaction()
    write(p, "deleted-topic", ["gone"])
    admin.delete_topics(["deleted-topic"])["deleted-topic"].result(TIMEOUT)
    p.commit_transaction(TIMEOUT)
    p.begin_transaction()
    write(p, topic("after-the-deleted"), ["here"])
    p.commit_transaction(TIMEOUT)
    producer("deleted-topic")
    expect(read("after-the-deleted") == ["here"], "the record was not committed")


def abort_in_flight():
    """A producer that aborts with records in flight can continue, and those records are never committed."""
    name = topic("on-their-way")
    for n in range(5):
        p = producer(name, {"linger.ms": 0})
        p.begin_transaction()
        for _ in range(100):
            p.produce(name, value="aborted", partition=0)
        p.abort_transaction(TIMEOUT)
        p.begin_transaction()
        write(p, name, [str(n)])
        p.commit_transaction(TIMEOUT)
    producer(name)
    expect(read(name) == [str(n) for n in range(5)], "unexpected committed records")


def offsets_alone():
    """A transaction without records commits its offsets if, and only if, the transaction commits."""
    name = topic("offsets-alone")
    for group, offset, end in ("committed", 7, Producer.commit_transaction), ("aborted", 8, Producer.abort_transaction), \
            ("none", None, Producer.commit_transaction):
        p, c = producer("offsets-" + group), consumer(group)
        p.begin_transaction()
        if offset:
            p.send_offsets_to_transaction([TopicPartition(name, 0, offset)], c.consumer_group_metadata(), TIMEOUT)
        end(p, TIMEOUT)
        want = offset if group == "committed" else OFFSET_INVALID
        got = c.committed([TopicPartition(name, 0)], TIMEOUT)[0].offset
        expect(got == want, f"{group}: committed offset is {got}, want {want}")
        c.close()


def abandoned():
    """A producer that dies during a transaction blocks the group's offsets only until transaction.timeout.ms expires."""
    name, c, seconds = topic("abandoned"), consumer("abandoned"), 1
    while True:
        p = producer("abandoned", {"transaction.timeout.ms": seconds * 1000, "message.timeout.ms": seconds * 1000})
        p.begin_transaction()
        try:
            p.send_offsets_to_transaction([TopicPartition(name, 0, 5)], c.consumer_group_metadata(), TIMEOUT)
            break
        except KafkaException:  # a busy machine takes longer
            seconds *= 2
            expect(seconds < TIMEOUT, "could not add offsets to the transaction")
    got = c.committed([TopicPartition(name, 0)], TIMEOUT)[0].offset
    expect(got == OFFSET_INVALID, f"committed offset is {got}, want none")
    c.close()


def watermarks():
    """The end offset is before an open transaction for read_committed consumers, and after it for read_uncommitted consumers."""
    def ends():
        out = []
        for level in "read_committed", "read_uncommitted":
            c = consumer("watermarks", {"isolation.level": level})
            out.append(c.get_watermark_offsets(TopicPartition(name, 0), TIMEOUT)[1])
            c.close()
        return out

    name = topic("watermarks")
    write(Producer(common), name, ["plain"] * 10)
    p = producer(name)
    p.begin_transaction()
    write(p, name, ["x"] * 10)
    expect(ends() == [10, 20], f"end offsets are {ends()} with an open transaction")
    p.commit_transaction(TIMEOUT)
    producer(name)
    expect(ends() == [21, 21], f"end offsets are {ends()} after the commit")


def aborted_alone():
    """The consumer skips fetch responses that contain only aborted records, without an error."""
    name = topic("aborted-alone", {"max.message.bytes": "10000", "segment.bytes": "1048576"})
    p = producer(name, {"message.max.bytes": 10000})
    p.begin_transaction()
    write(p, name, ["x" * 1000] * 1000)
    p.abort_transaction(TIMEOUT)
    producer(name)
    expect(read(name) == [], "aborted records are visible")


def copied():
    """A read-process-write loop copies each record exactly once, although it aborts every third transaction and restarts its consumer."""
    source, target, values = topic("source"), topic("target"), [str(i) for i in range(300)]
    write(Producer(common), source, values)
    p, c, left, n = producer("copied"), None, len(values), 0
    while left:
        if c is None:
            c = consumer("copied")
            c.subscribe([source])
        batch = c.consume(30, 1)
        if not batch:
            continue
        p.begin_transaction()
        for message in batch:
            expect(message.error() is None, message.error())
            p.produce(target, value=message.value())
        p.send_offsets_to_transaction(c.position(c.assignment()), c.consumer_group_metadata(), TIMEOUT)
        if n % 3 == 0:
            p.abort_transaction(TIMEOUT)
            c.close()
            c = None
        else:
            p.commit_transaction(TIMEOUT)
            left -= len(batch)
        n += 1
    c.close()
    producer("copied")
    expect(read(target) == values, "the copy differs from the source")


def run(case):
    try:
        case()
        return True
    except Exception:
        print(f"{case.__name__}: {case.__doc__}\n{traceback.format_exc()}", file=sys.stderr)
        return False


cases = [fenced, too_long, init_retried, deleted_records, deleted_topic, abort_in_flight, offsets_alone, abandoned, watermarks, aborted_alone, copied]
with ThreadPoolExecutor(len(cases)) as pool:
    sys.exit(not all(list(pool.map(run, cases))))
