"""A stand-in for Coherence's gRPC proxy, for machines without the real one. Only its gRPC server is real.

    coherence_fake.py serve JOURNAL PORT [CERTIFICATE KEY [CLIENT_CA]]
    coherence_fake.py print JOURNAL CACHE

Each change is appended to the journal before it is confirmed, so entries survive a kill.
"""
import importlib
import json
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any

Entries = dict[tuple[str, str], tuple[Any, float]]  # (cache, key): (value, expiry or 0)
MARK = b"\x15"


def read_varint(data: bytes, at: int) -> tuple[int, int]:
    number = shift = 0
    while True:
        number |= (data[at] & 127) << shift
        at, shift = at + 1, shift + 7
        if data[at - 1] < 128:
            return number, at


def read_fields(data: bytes) -> dict[int, Any]:
    fields: dict[int, Any] = {}
    at = 0
    while at < len(data):
        tag, at = read_varint(data, at)
        number, at = read_varint(data, at)
        fields[tag >> 3] = number
        if tag & 7 == 2:
            fields[tag >> 3], at = data[at:at + number], at + number
    return fields


def value_field(number: int, value: Any) -> bytes:
    data = MARK + json.dumps(value).encode()  # like Coherence, with other escapes than it received
    head, length = [number << 3 | 2], len(data)
    while length > 127:
        head.append(length & 127 | 128)
        length >>= 7
    return bytes(head + [length]) + data


def load(journal: Path) -> Entries:
    lines = journal.read_text().split("\n")[:-1]  # a kill can leave the last line incomplete
    return {(cache, key): (value, expiry) for cache, key, value, expiry in map(json.loads, lines)}


def lookup(entries: Entries, name: tuple[str, str]) -> Any:
    value, expiry = entries.get(name, (None, 0))
    return None if 0 < expiry < time.time() else value


def serve(journal: Path, port: str, tls_files: list[str]) -> None:
    grpc = importlib.import_module("grpc")  # it has no type annotations
    journal.touch()
    entries, lock, log = load(journal), threading.Lock(), journal.open("a", buffering=1)
    log.truncate(journal.read_bytes().rfind(b"\n") + 1)

    def call(method: str, request: bytes, context: Any) -> bytes:
        if b'"hanging.subject"' in request:  # gets no response
            cancelled = threading.Event()
            if context.add_callback(cancelled.set):
                cancelled.wait()
            return b""
        fields = read_fields(request)
        if fields.get(1):
            context.abort(grpc.StatusCode.INTERNAL, "cannot locate ConfigurableCacheFactory with that scope")
        assert fields[3] == b"json" and fields[4].startswith(MARK) and fields.get(5, MARK).startswith(MARK)
        name = (fields[2].decode(), json.loads(fields[4][1:]))
        with lock:
            old = lookup(entries, name)
            if method in ("put", "remove") or (method == "putIfAbsent" and old is None):
                value = None if method == "remove" else json.loads(fields[5][1:])
                entries[name] = (value, time.time() + fields[6] / 1000 if 6 in fields else 0)
                log.write(json.dumps([*name, *entries[name]]) + "\n")
        if old is None:
            return b""
        if method == "containsKey":
            return b"\x08\x01"
        return b"\x08\x01" + value_field(2, old) if method == "get" else value_field(1, old)

    methods = {name: grpc.unary_unary_rpc_method_handler(partial(call, name))
               for name in ("putIfAbsent", "put", "get", "remove", "containsKey")}
    server = grpc.server(ThreadPoolExecutor(4), [grpc.method_handlers_generic_handler("coherence.NamedCacheService", methods)])
    if tls_files:
        certificate, key, *ca = (Path(file).read_bytes() for file in tls_files)
        server.add_secure_port(f"127.0.0.1:{port}",
                               grpc.ssl_server_credentials([(key, certificate)], ca[0] if ca else None, bool(ca)))
    else:
        server.add_insecure_port(f"127.0.0.1:{port}")
    server.start()
    print("Started Coherence fake", flush=True)
    server.wait_for_termination()


def main(command: str, journal: str, argument: str, *tls_files: str) -> None:
    if command == "serve":
        serve(Path(journal), argument, list(tls_files))
        return
    entries = load(Path(journal))
    for name in entries:
        if name[0] == argument and lookup(entries, name) is not None:
            print(name[1], json.dumps(entries[name][0]), sep="\t")


if __name__ == "__main__":
    main(*sys.argv[1:])
