// kafkajs: follow.js BOOTSTRAP GROUP TOPIC...
//
// Consumes in GROUP and prints "TOPIC OFFSET VALUE" for each record, until standard input is closed.
const { Kafka, logLevel } = require('kafkajs')

const [bootstrap, groupId, ...topics] = process.argv.slice(2)
const consumer = new Kafka({ brokers: [bootstrap], logLevel: logLevel.NOTHING }).consumer({ groupId, maxWaitTimeInMs: 100 })

async function main() {
  consumer.on(consumer.events.CRASH, (event) => console.error(event.payload.error))
  await consumer.connect()
  await consumer.subscribe({ topics, fromBeginning: true })
  await consumer.run({ eachMessage: async ({ topic, message }) => console.log(`${topic} ${message.offset} ${message.value}`) })
}

process.stdin.on('end', () => process.exit(0)).resume()
main().catch((err) => { console.error(err); process.exit(1) })
