"""One user floods three gateways. The rate holds, waits are bounded, and others are served."""

import asyncio
import re
import time
from collections import namedtuple

from gateway import Probe, presign, request_head, setting, strict_client

CONTENT = b"x" * 4096
# The burst is spent during the warm-up.
WARM_UP, DURATION = 4, setting("DURATION", 20)
# A request waits 10 s at most, and then needs some time for itself.
MAX_SECONDS = 12
Response = namedtuple("Response", "status at seconds")


async def request_until(end, url, responses):
    writer = None
    while time.monotonic() < end:
        if not writer or writer.is_closing():
            reader, writer = await asyncio.open_connection(url.hostname, url.port)
        begun = time.monotonic()
        writer.write(request_head("GET", url))
        head = (await asyncio.wait_for(reader.readuntil(b"\r\n\r\n"), 60)).decode().lower()
        body = await reader.readexactly(int(re.search(r"content-length: (\d+)", head)[1]))
        status = int(head.split()[1])
        is_slowed = status == 503 and "retry-after:" in head and b"SlowDown" in body
        assert is_slowed or (status, body) == (200, CONTENT), (head, body[:300])
        responses.append(Response(status, time.monotonic(), time.monotonic() - begun))
        if "connection: close" in head:
            writer.close()
    writer.close()


async def flood(urls):
    """Checks the rate, and returns the number of refusals."""
    start, responses = time.monotonic() + WARM_UP, []
    await asyncio.gather(*(request_until(start + DURATION, url, responses) for url in urls))
    # A request passes after its wait, so the time of the response counts.
    rate = sum(it.status == 200 and start <= it.at < start + DURATION for it in responses) / DURATION
    refused, longest = sum(it.status == 503 for it in responses), max(it.seconds for it in responses)
    print(f"{len(urls)} connections: {rate} a second pass, {refused} are refused, the longest takes {longest:.1f} s")
    assert 90 <= rate <= 110
    assert longest <= MAX_SECONDS
    return refused


def main():
    s3 = strict_client()
    s3.create_bucket(Bucket="rates")
    s3.put_object(Bucket="rates", Key="k", Body=CONTENT)
    urls = [presign(strict_client("alice", at), "get_object", "rates", "k") for at in ("ONE", "TWO", "THREE")]
    other = presign(strict_client("bob"), "get_object", "rates", "k")
    with Probe(other, CONTENT) as alone:
        time.sleep(DURATION)
    with Probe(other, CONTENT) as few:
        refused_of_few = asyncio.run(flood(urls * 16))
    with Probe(other, CONTENT) as many:
        refused_of_many = asyncio.run(flood(urls * 500))
    print(f"the other user's p99: {alone.p99_ms:.1f} ms, then {few.p99_ms:.1f} and {many.p99_ms:.1f}")
    assert not refused_of_few, "48 requests need half a second, and must wait"
    assert refused_of_many, "1,500 requests need 15 s, and cannot all wait"


main()
