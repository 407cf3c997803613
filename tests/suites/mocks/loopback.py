"""The HTTP server behind each mock."""

import http.server
import json
import threading


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def respond(self):
        length = int(self.headers.get("Content-Length", 0))
        self.body = self.rfile.read(length)
        if len(self.body) < length:
            raise ConnectionError
        self.answer_headers = {}
        with self.server.lock:
            try:
                status, answer = self.server.answer(self)
            except Exception as error:
                self.server.faults.append(f"{self.requestline}: {error!r}")
                raise
        body = b"" if answer is None else json.dumps(answer).encode()
        self.send_response(status)
        if body:
            self.send_header("Content-Type", "application/json")
        for name, value in {"Content-Length": len(body), "Connection": "close", **self.answer_headers}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_POST = do_DELETE = respond

    def handle(self):
        try:
            super().handle()
        except ConnectionError:
            pass  # The tests kill processes, which may be in the middle of a request.

    def log_message(self, *_):
        pass


class Mock(http.server.ThreadingHTTPServer):
    """Calls `answer` with one request at a time. That returns a status, and a JSON value or None."""

    # All processes of a cluster may connect at once.
    request_queue_size = 128

    def __init__(self, answer):
        super().__init__(("127.0.0.1", 0), Handler)
        self.answer, self.lock, self.faults = answer, threading.Lock(), []
        self.url = f"http://127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def check(self):
        """An assertion in `answer` ends only its own thread, and dfs may hide it by trying again."""
        assert not self.faults, self.faults
