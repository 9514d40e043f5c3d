"""A service that announces itself, and drains before it stops after SIGTERM.

    python3 service.py --host 10.0.0.5 --port 9001

ANNOUNCE_TOKEN is the token, if the agent requires one. AGENT_CA_FILE has the private CA of an https agent.
"""

import argparse
import http.server
import logging
import os
import signal
import ssl
import sys
import threading
import time

from announce import Announcement


class Hello(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        body = ("hello from python: %s\n" % self.path).encode()
        self.send_response(200)
        self.send_header("Content-Type", "text/plain")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--host", default="127.0.0.1", help="listen address; in a cluster, a private address of this host")
    parser.add_argument("--port", type=int, default=9001)
    parser.add_argument("--address", help="URL at which the gateways reach the service (default: the listen address)")
    options = parser.parse_args()
    logging.basicConfig(level=logging.INFO, format="%(message)s", stream=sys.stdout)

    # Not a threading.Event: the handler can run while this thread holds the event's lock, and would deadlock.
    stopping = False

    def stop(*_: object) -> None:
        nonlocal stopping
        stopping = True

    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, stop)

    # Listen first, then announce; drain first, then stop.
    server = http.server.ThreadingHTTPServer((options.host, options.port), Hello)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    instance = {
        "routeId": "warehouse",
        "path": "/warehouse/{**catch-all}",
        "pathRemovePrefix": "/warehouse",
        "address": options.address or "http://%s:%d" % (options.host, options.port),
    }
    ca_file = os.environ.get("AGENT_CA_FILE")
    tls = ssl.create_default_context(cafile=ca_file) if ca_file else None
    with Announcement(instance, token=os.environ.get("ANNOUNCE_TOKEN"), tls=tls) as announcement:
        while not stopping and announcement.error is None:
            time.sleep(0.1)
        announcement.drain(timeout=5)
    server.shutdown()
    return 0 if announcement.error is None else 1


if __name__ == "__main__":
    sys.exit(main())
