#!/usr/bin/env python3
"""The servers of check_portable.sh, on the loopback interface of its private network.

    portable_servers.py CERTIFICATE KEY

DNS resolves hub.test. The TLS servers go only as far as shows that a client trusts them, and print a line for that.
"""

import socket
import ssl
import struct
import sys
import threading
from collections.abc import Callable

TLS = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)


def report(line: str) -> None:
    sys.stdout.write(line + "\n")
    sys.stdout.flush()


def secure(plain: socket.socket) -> ssl.SSLSocket:
    return TLS.wrap_socket(plain, server_side=True)


def https(plain: socket.socket) -> None:
    with secure(plain) as peer, peer.makefile("rb") as lines:
        while request := lines.readline():
            size = 0
            while header := lines.readline().strip().lower():
                if header.startswith(b"content-length:"):
                    size = int(header.partition(b":")[2])
            body = lines.read(size)
            if request.startswith(b"POST"):
                report(f"https {body[:20].decode()}")
            peer.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")


def mqtt(plain: socket.socket) -> None:
    with secure(plain) as peer:
        if b"MQTT" in peer.recv(4096):
            report("mqtt")


def nats(plain: socket.socket) -> None:
    plain.sendall(b'INFO {"server_id":"test","version":"2.10.0","proto":1,"headers":true,"max_payload":1048576,'
                  b'"tls_required":true}\r\n')
    with secure(plain) as peer:
        if peer.recv(4096).startswith(b"CONNECT"):
            report("nats")


def postgres(plain: socket.socket) -> None:
    plain.recv(8, socket.MSG_WAITALL)  # SSLRequest
    plain.sendall(b"S")
    with secure(plain) as peer:
        if b"user\0" in peer.recv(4096):
            report("postgres")


def mysql(plain: socket.socket) -> None:
    """Greets as MySQL 8 does. A client without the plugin does not name it in its response."""
    plugin = b"caching_sha2_password\0"
    capabilities = 0x0028AA09  # long password, database, 4.1, TLS, transactions, secure login, plugins, long login data
    greeting = (b"\x0a8.4.0\0" + struct.pack("<I8sxHBHHB10x", 1, b"12345678", capabilities & 0xFFFF, 45, 2,
                                             capabilities >> 16, 21) + b"123456789012\0" + plugin)
    plain.sendall(struct.pack("<I", len(greeting)) + greeting)
    plain.recv(36, socket.MSG_WAITALL)  # SSLRequest
    with secure(plain) as peer:
        if plugin in peer.recv(4096):
            report("mysql")


def converse(handler: Callable[[socket.socket], None], peer: socket.socket) -> None:
    with peer:
        try:
            handler(peer)
        except OSError:
            report(f"{handler.__name__}-aborted")


def serve(handler: Callable[[socket.socket], None], listener: socket.socket) -> None:
    while True:
        threading.Thread(target=converse, args=(handler, listener.accept()[0]), daemon=True).start()


def dns_response(query: bytes) -> bytes:
    end = query.index(b"\0", 12) + 1
    known = query[12:end] == b"\x03hub\x04test\0"
    has_address = known and query[end:end + 2] == b"\0\x01"
    answer = struct.pack(">HHHIH4B", 0xC00C, 1, 1, 60, 4, 127, 0, 0, 2) if has_address else b""
    header = query[:2] + struct.pack(">5H", 0x8180 if known else 0x8183, 1, has_address, 0, 0)
    return header + query[12:end + 4] + answer


def main() -> None:
    TLS.load_cert_chain(sys.argv[1], sys.argv[2])
    for handler, port in ((https, 443), (mqtt, 8883), (nats, 4222), (postgres, 5432), (mysql, 3306)):
        threading.Thread(target=serve, args=(handler, socket.create_server(("127.0.0.2", port))), daemon=True).start()
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as dns:
        dns.bind(("127.0.0.53", 53))
        report("ready")
        while True:
            query, client = dns.recvfrom(512)
            dns.sendto(dns_response(query), client)


if __name__ == "__main__":
    main()
