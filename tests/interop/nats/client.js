// The client of listener_cases.py, with nats.js. Its argument is the major version, 2 or 3.
"use strict";
const assert = require("node:assert");
const { once } = require("node:events");

const SUBJECT = "telemetry.pump";
const timeout = 60000;

async function main() {
  const isOld = process.argv[2] === "2";
  const { NATS_URL, NATS_TOKEN, NATS_CA } = process.env;
  const login = NATS_TOKEN ? { token: NATS_TOKEN, tls: { caFile: NATS_CA } } : {};
  const { connect } = require(isOld ? "nats" : "@nats-io/transport-node");
  const connection = await connect({ servers: NATS_URL, maxReconnectAttempts: -1, reconnectTimeWait: 100, ...login });
  const api = isOld ? null : require("@nats-io/jetstream");
  const limits = { timeout };
  const manager = await (isOld ? connection.jetstreamManager(limits) : api.jetstreamManager(connection, limits));
  const js = manager.jetstream();
  await manager.streams.add({ name: "TELEMETRY", subjects: ["telemetry.>"] });
  await manager.streams.update("TELEMETRY", { max_age: 0 });
  await assert.rejects(manager.streams.info("OTHER"), /stream not found/);
  await assert.rejects(connection.subscribe("telemetry.>")[Symbol.asyncIterator]().next(), /Permissions Violation/);

  const publish = (payload, msgID, streamName = "TELEMETRY") =>
    js.publish(SUBJECT, payload, { msgID, timeout, expect: { streamName } });
  assert(!(await publish("first", "1")).duplicate);
  assert((await publish("first", "1")).duplicate);
  await assert.rejects(publish("wrong", "3", "OTHER"), /expected stream/);
  await Promise.all(Array.from({ length: 100 }, () => publish("many")));
  connection.publish(SUBJECT, "plain");
  await connection.flush();

  const reconnected = (async () => {
    for await (const status of connection.status()) if (status.type === "reconnect") return;
  })();
  console.log("ready");
  await once(process.stdin, "data");
  await reconnected;
  assert((await publish("first", "1")).duplicate);
  assert(!(await publish("second", "2")).duplicate);
  await connection.drain();
}

main();
