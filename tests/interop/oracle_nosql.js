// Uses Oracle's SDK as an independent codec for the oracle_nosql target. nosql_codec_test.cc runs this program, with
// HOLDFAST_NOSQL_SDK set to the directory of the npm package oracle-nosqldb.
//
//   vectors                   prints tests/forwarder/targets/oracle_nosql/vectors.txt
//   random SEED               prints random values and responses in the same format
//   compare DIR CA CERT KEY   compares holdfast's requests in DIR with those of the SDK's client
'use strict';

const assert = require('assert');
const crypto = require('crypto');
const fs = require('fs');
const http = require('http');
const https = require('https');
const path = require('path');

const sdk = (name) => require(path.join(process.env.HOLDFAST_NOSQL_SDK, name));
const { NoSQLClient, Consistency, Durabilities, ErrorCode, ReplicaAckPolicy, ServiceType, SyncPolicy } = sdk('index.js');
const { EMPTY_VALUE } = sdk('lib/constants');
const { OpCode } = sdk('lib/binary_protocol/constants');
const { Fields } = sdk('lib/nson_protocol/constants');
const { PutOp } = sdk('lib/ops');
const Protocol = sdk('lib/nson_protocol/protocol');
const Manager = sdk('lib/nson_protocol/protocol_manager');
const Reader = sdk('lib/nson_protocol/reader');
const Writer = sdk('lib/nson_protocol/writer');
const { GetSerializer, PutSerializer, DeleteSerializer } = sdk('lib/nson_protocol/dml');
const { GetTableSerializer } = sdk('lib/nson_protocol/table');

// Keeps the text of a NUMBER, in place of a decimal library.
class Decimal {
  constructor(text) { this.text = text; }
}
const decimals = {
  create: (text) => new Decimal(text),
  isInstance: (value) => value instanceof Decimal,
  stringValue: (value) => value.text,
};
const codecOptions = { longAsBigInt: true, _dbNumber: decimals, serviceType: ServiceType.KVSTORE };
const hex = (data) => Buffer.from(data).toString('hex');

function encode(value) {
  const writer = new Writer();
  Protocol.writeFieldValue(writer, value, codecOptions);
  return Buffer.from(writer.buffer.slice());
}

function decode(bytes) {
  const reader = new Reader(bytes);
  reader.next();
  return Protocol.readFieldValue(reader, codecOptions);
}

// A notation that keeps the NSON type. The test cases have no DOUBLE that is a 32-bit integer.
function notation(value) {
  if (value === undefined) return 'null()';
  if (value === null) return 'json_null()';
  if (value === EMPTY_VALUE) return 'empty()';
  if (typeof value === 'boolean') return `boolean(${Number(value)})`;
  if (typeof value === 'bigint') return `long(${value})`;
  if (typeof value === 'string') return `string(${hex(value)})`;
  if (typeof value === 'number') {
    if (value === (value | 0)) return `int(${value})`;
    const bits = Buffer.alloc(8);
    bits.writeDoubleBE(value);
    return `float(${hex(bits)})`;
  }
  if (Buffer.isBuffer(value)) return `binary(${hex(value)})`;
  if (value instanceof Date) return `timestamp(${hex(value.toISOString())})`;
  if (value instanceof Decimal) return `number(${hex(value.text)})`;
  if (Array.isArray(value)) return `array(${value.map((item) => `${notation(item)},`).join('')})`;
  return `map(${Object.entries(value).map(([name, item]) => `${hex(name)}:${notation(item)},`).join('')})`;
}

function valueLine(value) {
  const bytes = encode(value);
  // The SDK writes these longs as the proxy does, but misreads them by 2^32.
  const misread = typeof value === 'bigint' && value < -119n && (value + 119n) % (1n << 32n) === 0n;
  if (!misread) assert.strictEqual(notation(decode(bytes)), notation(value));
  return `value ${hex(bytes)} ${notation(value)}`;
}

// Encodes a response, and describes what the SDK reads from it.
function responseLine(serializer, response) {
  const bytes = Buffer.isBuffer(response) ? response : encode(response);
  let meaning;
  try {
    const reader = new Reader(bytes);
    const request = { opt: codecOptions, _op: PutOp };
    Manager.startRead(reader, request);
    const result = serializer.deserialize(reader, request);
    const row = result.row ?? result.existingRow;
    const stored = serializer === PutSerializer && result.success;
    meaning = `stored=${Number(stored)};row=${row ? notation(row) : ''};schema=${hex(result.schema ?? '')}`;
  } catch (error) {
    if (!error.errorCode) throw error;
    meaning = error.name === 'NoSQLProtocolError' && response[Fields.ERROR_CODE] !== 17 ?
      'malformed' : `error=${error.errorCode.ordinal}`;
  }
  return `response ${hex(bytes)} ${meaning}`;
}

// Both sides of every change in the length of a packed integer, and the ends of the range.
function boundaries(bits) {
  const limit = 1n << BigInt(bits - 1);
  const values = [-limit, -limit + 1n, -120n, -119n, -1n, 0n, 1n, 120n, 121n, limit - 2n, limit - 1n];
  for (let span = 256n; span < limit; span <<= 8n) values.push(span + 120n, span + 121n, -span - 119n, -span - 120n);
  return values;
}

const everyType = [
  [], Buffer.from([0, 255]), true, false, -1.5, Infinity, 5e-324, 7, 7n, {}, '', 'ä\0🚚', new Date(1700000000123),
  new Decimal('1.5E+400'), null, undefined, EMPTY_VALUE,
];
const version = Buffer.from('version');

function responseLines() {
  const row = { record_key: 'msg:7', record_json: { subject: 'a', all: everyType } };
  const topology = { [Fields.TOPOLOGY_INFO]: { [Fields.PROXY_TOPO_SEQNUM]: 314, [Fields.SHARD_IDS]: [1, 2] } };
  const ok = { [Fields.ERROR_CODE]: 0, ...topology };
  const existing = {
    [Fields.RETURN_INFO]: {
      [Fields.EXISTING_VALUE]: row, [Fields.EXISTING_MOD_TIME]: 1700000000123n, [Fields.EXISTING_VERSION]: version,
    },
  };
  const stored = { [Fields.ROW_VERSION]: version };
  const puts = [
    { ...ok, ...stored }, stored, ok, {}, { ...ok, ...existing }, { ...existing, ...stored, ...ok },
    { ...ok, [Fields.RETURN_INFO]: {} }, { future: everyType, RV: 1, ...stored }, { E: 5, ...stored },
    { ...stored, [Fields.ERROR_CODE]: 101 }, { [Fields.ERROR_CODE]: '2' }, { [Fields.ERROR_CODE]: 2n },
    { [Fields.ROW_VERSION]: 'text' }, { [Fields.RETURN_INFO]: [] }, { [Fields.RETURN_INFO]: { [Fields.EXISTING_VALUE]: 1 } },
    [], Buffer.from([17, 128, 120]), Buffer.from([24, 128, 120]), encode({ ...ok, ...stored }).subarray(0, -1),
  ];
  const withoutMessage = new Writer();
  withoutMessage.startMap();
  withoutMessage.writeIntField(Fields.ERROR_CODE, 125);
  withoutMessage.writeStringField(Fields.EXCEPTION, null);
  withoutMessage.endMap();
  puts.push(Buffer.from(withoutMessage.buffer.slice()));
  for (const code of Object.values(ErrorCode)) {
    if (code instanceof ErrorCode && code.ordinal < 1000) {
      puts.push({ [Fields.ERROR_CODE]: code.ordinal, [Fields.EXCEPTION]: 'why' });
    }
  }
  return [
    ...puts.map((response) => responseLine(PutSerializer, response)),
    responseLine(GetSerializer, ok),
    responseLine(GetSerializer, { ...ok, [Fields.ROW]: { [Fields.EXPIRATION]: 0n, ...stored, [Fields.VALUE]: row } }),
    responseLine(DeleteSerializer, { ...ok, [Fields.SUCCESS]: true }),
    responseLine(GetTableSerializer, { [Fields.TABLE_NAME]: 't', [Fields.TABLE_STATE]: 0, [Fields.TABLE_SCHEMA]: '{}' }),
  ];
}

// Starts a server on loopback that records the requests of an SDK client.
async function startRecorder(tls, auth) {
  const requests = [];
  const serve = (request, response) => {
    const chunks = [];
    request.on('data', (chunk) => chunks.push(chunk)).on('end', () => {
      requests.push({ method: request.method, path: request.url, headers: request.headers, body: Buffer.concat(chunks) });
      const token = JSON.stringify({ token: 'TOKEN', expireAt: Date.now() + 3600000 });
      response.end(request.method === 'GET' ? token : encode({}));
    });
  };
  const server = tls ? https.createServer(tls, serve) : http.createServer(serve);
  await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve));
  const client = new NoSQLClient({
    serviceType: ServiceType.KVSTORE,
    endpoint: `${tls ? 'https' : 'http'}://127.0.0.1:${server.address().port}`,
    ...(tls && { httpOpt: { ca: tls.ca }, auth: { kvstore: auth } }),
  });
  client._config._dbNumber = decimals;
  const stop = async () => {
    await client.close();
    server.closeAllConnections();
    server.close();
  };
  return { client, requests, stop };
}

const syncReplicas = Durabilities.create(SyncPolicy.SYNC, SyncPolicy.SYNC, ReplicaAckPolicy.SIMPLE_MAJORITY);

async function requestLines() {
  const { client, requests, stop } = await startRecorder();
  const key = { record_key: 'msg:7' };
  const plain = {
    ...key,
    record_json: {
      key: 'msg:7', subject: 'telemetry.a', payload: 'MjEuNQ==', headers: [{ name: 'Trace-Id', value: 't ä' }],
      stream: 'TELEMETRY', sequence: 7n, timestamp_ns: 1700000000123456789n,
    },
  };
  const odd = {
    id: 'edge:msg:8',
    doc: {
      key: 'msg:8', subject_base64: 'YS7/', payload: '',
      headers: [{ name_base64: '/g==', value: '\0🚚' }, { name: 'Raw', value_base64: '/w==' }],
      stream: 'S', sequence: new Decimal('18446744073709551615'), timestamp_ns: -1n,
      payload_omitted: true, original_size: 300n,
    },
  };
  const write = { timeout: 30000, durability: Durabilities.COMMIT_SYNC };
  const calls = {
    fail: () => client.putIfAbsent('records', plain, { ...write, exactMatch: true, returnExisting: true }),
    skip: () => client.putIfAbsent('records', plain, { ...write, exactMatch: true, returnExisting: true }),
    replace: () => client.put('fleet:events', odd,
      { timeout: 500, durability: syncReplicas, exactMatch: true, returnExisting: true }),
    get: () => client.get('records', key, { timeout: 30000, consistency: Consistency.ABSOLUTE }),
    delete: () => client.delete('records', key, write),
    table: () => client.getTable('fleet:events', { timeout: 500 }),
  };
  const lines = [];
  for (const [name, call] of Object.entries(calls)) {
    await call();
    lines.push(`request ${hex(requests.at(-1).body)} ${name}`);
  }
  await stop();
  return lines;
}

async function vectors() {
  const values = [
    ...boundaries(32).map(Number), ...boundaries(64), ...everyType, 'x'.repeat(120), 'x'.repeat(121),
    { '': [[{ ä: everyType }]], after: 1 },
  ];
  return [
    '# Kind, bytes and meaning according to oracle-nosqldb 5.5.4. Written by `node tests/interop/oracle_nosql.js vectors`.',
    ...values.map(valueLine), ...await requestLines(), ...responseLines(),
  ];
}

function random(seed) {
  let counter = 0;
  const bytes = (size) => crypto.createHash('shake256', { outputLength: size }).update(`${seed} ${counter++}`).digest();
  const below = (limit) => bytes(4).readUInt32BE() % limit;
  const list = (make) => Array.from({ length: below(5) }, make);
  const makers = [
    () => everyType[below(everyType.length)],
    () => bytes(4).readInt32BE() >> below(32),
    () => bytes(8).readBigInt64BE() >> BigInt(below(64)),
    () => below(1000000) + 0.25,
    () => bytes(1 + below(400)),
    () => bytes(1 + below(200)).toString('latin1'),
    (depth) => list(() => value(depth + 1)),
    (depth) => Object.fromEntries(list(() => [`f${hex(bytes(2))}`, value(depth + 1)])),
  ];
  const value = (depth) => makers[below(makers.length - (depth < 4 ? 0 : 2))](depth);
  return Array.from({ length: 5000 }, () => [
    valueLine(value(0)),
    responseLine(PutSerializer, {
      future: [value(0)],
      ...(below(2) && { [Fields.ROW_VERSION]: bytes(1 + below(200)) }),
      ...(below(2) && { [Fields.RETURN_INFO]: { [Fields.EXISTING_VALUE]: { column: value(0) } } }),
    }),
  ]).flat();
}

// The text of a value as JSON, with exact integers.
function json(value) {
  if (typeof value === 'bigint') return String(value);
  if (value instanceof Decimal) return value.text;
  if (typeof value !== 'object') return JSON.stringify(value);
  if (Array.isArray(value)) return `[${value.map(json).join(',')}]`;
  return `{${Object.entries(value).map(([name, item]) => `${json(name)}:${json(item)}`).join(',')}}`;
}

// Makes the SDK's client perform the operation of a decoded request. Returns the name of the client's method.
async function repeat(client, request, files) {
  const header = request[Fields.HEADER];
  const payload = request[Fields.PAYLOAD];
  const table = header[Fields.TABLE_NAME];
  const timeout = header[Fields.TIMEOUT];
  const durability = payload[Fields.DURABILITY] === 57 ? Durabilities.COMMIT_SYNC : syncReplicas;
  switch (header[Fields.OP_CODE]) {
    case OpCode.GET_TABLE:
      await client.getTable(table, { timeout });
      return 'getTable';
    case OpCode.GET:
      await client.get(table, payload[Fields.KEY], { timeout, consistency: Consistency.ABSOLUTE });
      return 'get';
    case OpCode.DELETE:
      await client.delete(table, payload[Fields.KEY], { timeout, durability });
      return 'delete';
    default: {
      const row = payload[Fields.VALUE];
      assert.strictEqual(row.record_key, row.record_json.key);
      assert(files.has(json(row.record_json)), `the row ${row.record_key} differs from the file target's JSON`);
      await client.put(table, row, {
        timeout, durability, exactMatch: true, returnExisting: payload[Fields.RETURN_ROW],
        ifAbsent: header[Fields.OP_CODE] === OpCode.PUT_IF_ABSENT,
      });
      return 'put';
    }
  }
}

async function compare(directory, ca, cert, key) {
  const text = (name) => fs.readFileSync(path.resolve(directory, name), 'utf8');
  const lines = (name) => text(name).trimEnd().split('\n');
  const { client, requests, stop } = await startRecorder(
    { ca: text(ca), cert: text(cert), key: text(key) }, { user: 'edge', password: text('password'), autoRenew: false });
  const tokens = client._config.auth.provider._tokenProvider;
  const files = new Set(lines('files'));
  const counts = { login: 0, renew: 0, getTable: 0, put: 0, get: 0, delete: 0 };
  for (const line of lines('requests')) {
    const [method, url, body, ...fields] = line.split('\t');
    const headers = Object.fromEntries(fields.map((field) => field.match(/([^=]*)=(.*)/).slice(1)));
    let name = path.basename(url);
    if (name === 'login') await tokens.login('edge', text('password'));
    if (name === 'renew') await tokens.renew('Bearer TOKEN');
    if (name === 'data') name = await repeat(client, decode(Buffer.from(body, 'hex').subarray(2)), files);
    ++counts[name];
    const theirs = requests.at(-1);
    assert.deepStrictEqual([method, url], [theirs.method, theirs.path]);
    assert(body === hex(theirs.body), `${name}: holdfast sends ${body}, the SDK ${hex(theirs.body)}`);
    assert.strictEqual(headers.authorization.replace(/^Bearer \w+$/, 'Bearer TOKEN'), theirs.headers.authorization);
    if (method === 'GET') continue;
    const names = (of) => Object.keys(of).filter((header) => header !== 'connection').sort();
    assert.deepStrictEqual(names(headers), names(theirs.headers));
    for (const header of ['content-type', 'accept']) assert.strictEqual(headers[header], theirs.headers[header]);
  }
  await stop();
  return Object.entries(counts).map((entry) => entry.join(' '));
}

async function main([command, ...operands]) {
  const run = { vectors, random, compare }[command];
  assert(run, 'the command must be vectors, random or compare');
  process.stdout.write(`${(await run(...operands)).join('\n')}\n`);
}

main(process.argv.slice(2)).catch((error) => {
  console.error(error);
  process.exit(1);
});
