// kafkajs: transactions.js BOOTSTRAP TOPIC GROUP COUNT CODEC...
//
// Aborts a transaction that has one record in TOPIC. Then commits a transaction that has COUNT records
// per codec and sets the offset of GROUP for partition 0 to COUNT.
const { Kafka, logLevel } = require('kafkajs')

const [bootstrap, topic, group, n, ...codecs] = process.argv.slice(2)
const count = Number(n)
const kafka = new Kafka({ clientId: 'kafkajs', brokers: [bootstrap], logLevel: logLevel.ERROR })

async function main() {
  const producer = kafka.producer({ transactionalId: 'kafkajs', idempotent: true, maxInFlightRequests: 1 })
  await producer.connect()
  const offset = (transaction, to) =>
    transaction.sendOffsets({ consumerGroupId: group, topics: [{ topic, partitions: [{ partition: 0, offset: String(to) }] }] })

  const aborted = await producer.transaction()
  await aborted.send({ topic, messages: [{ value: 'aborted' }] })
  await offset(aborted, count + 1)
  await aborted.abort()

  const transaction = await producer.transaction()
  for (const codec of codecs) {
    const messages = []
    for (let i = 0; i < count; i++) messages.push({ key: `${codec}-${i}`, value: `value-${codec}-${i}` })
    await transaction.send({ topic, messages })
  }
  await offset(transaction, count)
  await transaction.commit()
  await producer.disconnect()
}

main().then(() => process.exit(0), (err) => { console.error(err); process.exit(1) })
