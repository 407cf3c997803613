"""A small S3 server on loopback, with the checksums that a bucket with Object Lock demands."""

import base64
import email.utils
import hashlib
import http.server
import threading
import time
import urllib.parse
from xml.sax.saxutils import escape

DROP = "drop"
PAGE = 3


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def reply(self, status, body=b"", **head):
        self.send_response(status)
        for name, value in {"Content_Length": len(body), "ETag": '"1"', **head}.items():
            self.send_header(name.replace("_", "-"), str(value))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    def refuse(self, status, code):
        self.reply(status, f"<Error><Code>{code}</Code></Error>".encode())

    def listing(self, query):
        after, objects = query.get("continuation-token", ""), dict(self.server.objects)
        keys = sorted(it for it in objects if it.startswith(query.get("prefix", "")) and it > after)
        rows = ""
        for key in keys[:PAGE]:
            data, at = objects[key]
            rows += f"<Contents><Key>{escape(key)}</Key><Size>{len(data)}</Size>"
            rows += time.strftime("<LastModified>%Y-%m-%dT%H:%M:%S.000Z</LastModified></Contents>", time.gmtime(at))
        if len(keys) > PAGE:
            rows += f"<NextContinuationToken>{escape(keys[PAGE - 1])}</NextContinuationToken>"
        self.reply(200, f"<ListBucketResult>{rows}</ListBucketResult>".encode())

    def content(self, data, at):
        head = {"Last_Modified": email.utils.formatdate(at, usegmt=True)}
        if "Range" not in self.headers:
            return self.reply(200, data, **head)
        first, last = map(int, self.headers["Range"].removeprefix("bytes=").split("-"))
        last = min(last, len(data) - 1)
        return self.reply(206, data[first : last + 1], Content_Range=f"bytes {first}-{last}/{len(data)}", **head)

    def serve(self):
        bucket, url = self.server, urllib.parse.urlsplit(self.path)
        key = "".join(urllib.parse.unquote(url.path).split("/", 2)[2:])
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        refusal = bucket.rule(self, key)
        if refusal == DROP:
            self.close_connection = True
        elif refusal:
            self.refuse(*refusal)
        elif self.command == "PUT":
            if self.headers["Content-MD5"] != base64.b64encode(hashlib.md5(body).digest()).decode():
                return self.refuse(400, "InvalidRequest")
            bucket.objects[key] = (body, time.time() + bucket.seconds_ahead)
            self.reply(200)
        elif self.command == "DELETE":
            bucket.objects.pop(key, None)
            self.reply(204)
        elif not key:
            self.listing(dict(urllib.parse.parse_qsl(url.query)))
        elif key in bucket.objects:
            self.content(*bucket.objects[key])
        else:
            self.refuse(404, "NoSuchKey")
        return None

    do_GET = do_PUT = do_HEAD = do_DELETE = serve

    def log_message(self, *_):
        pass


class Bucket(http.server.ThreadingHTTPServer):
    """`rule(request, key)` may return DROP, or a status and a code with which the request is refused."""

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.objects, self.seconds_ahead, self.rule = {}, 0, lambda request, key: None
        self.endpoint = f"http://127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def handle_error(self, *_):
        """A client may close its connection in the middle of an answer."""
