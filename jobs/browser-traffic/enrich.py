"""The functions of job.sql."""
import asyncio
import functools
import json
import urllib.parse

import ua_parser


@functools.lru_cache(maxsize=10_000)
def browser(agent: str) -> str | None:
    found = ua_parser.parse_user_agent(agent)
    return str(found.family) if found else None


async def tier(service: str, user_id: int) -> str | None:
    """Asks the service at `http://HOST:PORT` for a user's tier. Without a service, no user has one."""
    if service == "none":
        return None
    address = urllib.parse.urlsplit(service)
    reader, writer = await asyncio.open_connection(address.hostname, address.port)
    try:
        writer.write(f"GET /users/{user_id} HTTP/1.0\r\nHost: {address.netloc}\r\n\r\n".encode())
        head, _, body = (await reader.read()).partition(b"\r\n\r\n")
    finally:
        writer.close()
    if head.split()[1:2] != [b"200"]:
        raise ConnectionError(f"the service responded with {head[:40]!r}")
    return str(json.loads(body)["tier"])
