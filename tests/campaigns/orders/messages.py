"""A minimal HTTP/1.1 client. Unlike a library, it lets the proxy act between a request and its response."""

import asyncio
import re
import ssl
from typing import NamedTuple

BROKEN = (OSError, asyncio.IncompleteReadError)
Connection = tuple[asyncio.StreamReader, asyncio.StreamWriter]


class Message(NamedTuple):
    head: bytes
    body: bytes = b""

    def __str__(self) -> str:
        return f"{self.head.splitlines()[0].decode()} {self.body.decode().strip()}"


async def read_message(reader: asyncio.StreamReader) -> Message:
    head = await reader.readuntil(b"\r\n\r\n")
    length = re.search(rb"(?im)^content-length: *(\d+)", head)
    return Message(head, await reader.readexactly(int(length[1])) if length else b"")


class Pool:
    """Connections to one port of this machine."""

    def __init__(self, port: int, tls: ssl.SSLContext | None = None) -> None:
        self.port = port
        self.tls = tls
        self.idle: list[Connection] = []

    async def send(self, request: Message) -> Connection:
        reader, writer = await self.connect()
        head = re.sub(rb"(?im)^host:[^\r]*", b"Host: 127.0.0.1:%d" % self.port, request.head)
        writer.write(head + request.body)
        return reader, writer

    async def receive(self, connection: Connection) -> Message:
        reader, writer = connection
        try:
            response = await read_message(reader)
        except BROKEN:
            writer.close()
            raise
        self.idle.append(connection)
        return response

    async def exchange(self, request: Message) -> Message:
        return await self.receive(await self.send(request))

    async def connect(self) -> Connection:
        while self.idle:
            reader, writer = self.idle.pop()
            if not reader.at_eof() and not writer.is_closing():
                return reader, writer
            writer.close()
        return await asyncio.open_connection("127.0.0.1", self.port, ssl=self.tls)
