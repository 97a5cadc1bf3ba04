"""A schema registry for tests, on a free loopback port. It stores schemas without interpreting them."""
import base64
import http.server
import json
import ssl
import threading
import urllib.parse
from typing import Any


class Registry:
    def __init__(self, schemas: list[dict[str, Any]] | None = None, tls: ssl.SSLContext | None = None, login: str = "") -> None:
        self.schemas = list(schemas or [])
        self.authorization = "Basic " + base64.b64encode(login.encode()).decode() if login else None
        # If this is set, every request fails with it.
        self.status = 0
        # Requests whose paths start with one of these fail with 403.
        self.forbidden: tuple[str, ...] = ()
        # Protobuf schemas are compiled only below this path.
        self.compiled_path = "/"
        registry, lock = self, threading.Lock()

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                body = json.loads(self.rfile.read(int(self.headers["content-length"] or 0)) or "null")
                status = registry.status or (401 if self.headers["authorization"] != registry.authorization else 0)
                status = 403 if self.path.startswith(registry.forbidden) else status
                with lock:
                    found = None if status else registry.find(self.path, body)
                text = json.dumps(found or {"error_code": status or 40403, "message": "refused" if status else "not found"}).encode()
                self.send_response(status or (200 if found else 404))
                self.send_header("content-length", str(len(text)))
                self.end_headers()
                self.wfile.write(text)

            do_POST = do_GET

            def log_message(self, format: str, *arguments: Any) -> None:
                pass

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        if tls:
            self.server.socket = tls.wrap_socket(self.server.socket, server_side=True)
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{self.server.server_port}"
        threading.Thread(target=self.server.serve_forever, args=[0.05], daemon=True).start()

    def find(self, target: str, body: dict[str, Any] | None = None) -> dict[str, Any] | None:
        path, _, query = target.partition("?")
        kind, name, *rest = map(urllib.parse.unquote, path.split("/")[1:])
        versions = [entry for entry in self.schemas if entry["subject"] == name]
        if kind == "schemas":
            found = [entry for entry in self.schemas if rest[0] in (str(entry["id"]), entry["guid"])]
            subject = urllib.parse.parse_qs(query).get("subject", [""])[0]
            found = [entry for entry in found if entry["subject"].rpartition(":")[0] == subject.rpartition(":")[0]]
        elif body is None:
            found = [entry for entry in versions if rest[1] in ("latest", str(entry["version"]))]
        elif not (found := [entry for entry in versions if entry["schema"] == body["schema"]]) and rest:
            number = len(self.schemas) + 1
            guid = f"0a1b2c3d-4e5f-4a6b-8c7d-9e8f7a6b5c{number:02x}"
            found = [body | {"id": number, "guid": guid, "subject": name, "version": len(versions) + 1}]
            self.schemas += found
        is_compiled = "format=serialized" in query and path.startswith(self.compiled_path)
        if found and body is None and found[-1].get("schemaType") == "PROTOBUF" and not is_compiled:
            return found[-1] | {"schema": 'syntax = "proto3";'}
        return found[-1] if found else None

    def __enter__(self) -> "Registry":
        return self

    def __exit__(self, *_: object) -> None:
        self.server.shutdown()
        self.server.server_close()
