"""Prints three ports, and waits: one that refuses connections, one that never answers, and a free one."""

import signal
import socket

down, hangs, free = sockets = [socket.socket() for _ in range(3)]
for each in sockets:
    each.bind(("127.0.0.1", 0))
ports = [each.getsockname()[1] for each in sockets]
hangs.listen()
free.close()
print(*ports, flush=True)
signal.pause()
