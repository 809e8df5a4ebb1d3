// kafkajs: logins.js CASES
//
// CASES is a JSON array. Each entry has an address and an authentication method. For each entry, a client produces
// records to a topic, consumes them in a group, and then tries to produce to a forbidden topic. The program prints
// one line of JSON per entry, with the authorization error or with any unexpected error that occurred before it.
const fs = require('fs')
const { Kafka, logLevel } = require('kafkajs')

const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms))

function connect(entry) {
  const mechanism = entry.mechanism.toLowerCase()
  const ssl = { ca: fs.readFileSync(entry.ca) }
  if (entry.certificate) ssl.cert = ssl.key = fs.readFileSync(entry.certificate)
  const sasl = {
    mechanism, username: entry.user, password: entry.password, oauthBearerProvider: async () => ({ value: entry.token }),
  }
  return new Kafka({
    clientId: 'kafkajs', brokers: [entry.address], logLevel: logLevel.NOTHING, ssl, sasl: mechanism ? sasl : undefined,
    connectionTimeout: 60000, authenticationTimeout: 60000, reauthenticationThreshold: 1000, // ms before the session expires
  })
}

async function runCase(entry) {
  const kafka = connect(entry)
  const producer = kafka.producer()
  const consumer = kafka.consumer({ groupId: entry.name })
  await Promise.all([producer.connect(), consumer.connect()])
  await consumer.subscribe({ topics: [entry.name], fromBeginning: true })
  const last = String(entry.records - 1)
  const read = new Promise((resolve, reject) => {
    consumer.run({ eachMessage: async ({ message }) => { if (String(message.value) === last) resolve() } }).catch(reject)
  })
  const write = (topic, value) => producer.send({ topic, messages: [{ value }] })
  const written = (async () => {
    for (let i = 0; i < entry.records; i++) {
      await write(entry.name, String(i))
      await sleep(entry.pause)
    }
  })()
  await Promise.all([read, written])
  return write(entry.forbidden, 'denied').then(() => 'nothing', (err) => err.type || err.cause?.type || String(err))
}

async function main() {
  await Promise.all(JSON.parse(process.argv[2]).map(async (entry) => {
    const outcome = await runCase(entry).then((denied) => ({ denied }), (err) => ({ wrong: String(err.stack) }))
    console.log(JSON.stringify({ name: entry.name, ...outcome }))
  }))
}

main().then(() => process.exit(0), (err) => { console.error(err); process.exit(1) })
