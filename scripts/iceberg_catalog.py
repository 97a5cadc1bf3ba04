"""A REST catalog for Iceberg on the loopback interface, which checks every commit and applies one at a time."""
import copy
import http.server
import importlib
import json
import pathlib
import threading
import time
import urllib.parse
import uuid
from collections.abc import Callable
from typing import Any, Self

import s3server

Json = dict[str, Any]
# A status of 0 closes the connection without a response.
Reply = tuple[int, Json]
PREFIX = "/v1/lake/namespaces"
ASSERTED = {"uuid": "table-uuid", "last-assigned-field-id": "last-column-id", "last-assigned-partition-id": "last-partition-id"}


def error(status: int, message: str) -> Reply:
    return status, {"error": {"message": message, "type": "RESTException", "code": status}}


def highest_id(value: Any) -> int:
    if isinstance(value, dict):
        return max(inner if key in ("id", "element-id", "key-id", "value-id") else highest_id(inner) for key, inner in value.items())
    return max(map(highest_id, value), default=0) if isinstance(value, list) else 0


def holds(requirement: Json, table: Json) -> bool:
    if requirement["type"] == "assert-ref-snapshot-id":
        return bool(table["refs"].get(requirement["ref"], {}).get("snapshot-id") == requirement.get("snapshot-id"))
    return all(table[ASSERTED.get(key, key)] == value for key, value in requirement.items() if key != "type")


def apply(update: Json, table: Json) -> None:
    match update["action"]:
        case "add-snapshot":
            snapshot = update["snapshot"]
            if table["format-version"] > 1 and snapshot["sequence-number"] <= table["last-sequence-number"]:
                raise ValueError("the sequence number is not above the last one")
            if any(known["snapshot-id"] == snapshot["snapshot-id"] for known in table["snapshots"]):
                raise ValueError("the snapshot exists")
            table["snapshots"].append(snapshot)
            table["last-sequence-number"], table["last-updated-ms"] = snapshot.get("sequence-number", 0), snapshot["timestamp-ms"]
        case "set-snapshot-ref":
            table["refs"][update["ref-name"]] = {key: value for key, value in update.items() if key not in ("action", "ref-name")}
            if update["ref-name"] == "main":
                table["current-snapshot-id"] = update["snapshot-id"]
                table["snapshot-log"].append({"snapshot-id": update["snapshot-id"], "timestamp-ms": table["last-updated-ms"]})
        case "remove-snapshots":
            for name in ("snapshots", "snapshot-log"):
                table[name] = [entry for entry in table[name] if entry["snapshot-id"] not in update["snapshot-ids"]]
        case "set-properties":
            table["properties"] |= update["updates"]
        case "remove-properties":
            table["properties"] = {key: value for key, value in table["properties"].items() if key not in update["removals"]}
        case "add-schema":
            table["schemas"].append(update["schema"])
            table["last-column-id"] = highest_id(table["schemas"])
        case "set-current-schema":
            table["current-schema-id"] = table["schemas"][update["schema-id"]]["schema-id"]
        case "add-spec":
            table["partition-specs"].append(update["spec"])
            table["last-partition-id"] = max([table["last-partition-id"], *(field["field-id"] for field in update["spec"]["fields"])])
        case "set-default-spec":
            table["default-spec-id"] = table["partition-specs"][update["spec-id"]]["spec-id"]
        case "upgrade-format-version":
            table["format-version"] = update["format-version"]
        case action:
            raise ValueError(f"the action {action} is unknown")


class Catalog(http.server.ThreadingHTTPServer):
    """The catalog, whose `rule` replaces each commit and receives the function that performs it."""

    request_queue_size = 128

    def __init__(self, warehouse: pathlib.Path | str) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.warehouse, self.url = str(warehouse).rstrip("/"), f"http://127.0.0.1:{self.server_port}"
        self.namespaces, self.tables, self.lock = {"shop"}, dict[str, Json](), threading.RLock()
        self.rule: Callable[[Callable[[], Reply]], Reply] = lambda commit: commit()
        self.secret, self.tokens, self.vended = "", set[str](), dict[str, str]()

    def __enter__(self) -> Self:
        threading.Thread(target=self.serve_forever, args=[0.02], daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()

    def load(self, name: str) -> Reply:
        if name not in self.tables:
            return error(404, "the table does not exist")
        table = self.tables[name]
        location = f"{table['location']}/metadata/00000-{table['table-uuid']}.metadata.json"
        # The workers of a stream look for this file to learn whether they share the table's disk.
        if location.startswith(f"{self.warehouse}/") and location.startswith("/") and not (path := pathlib.Path(location)).exists():
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(json.dumps(table))
        return 200, {"metadata-location": location, "metadata": table}

    def create(self, name: str, request: Json) -> Reply:
        table: Json = {key: [] for key in ("schemas", "partition-specs", "snapshots", "snapshot-log")}
        table |= dict.fromkeys(("current-schema-id", "default-spec-id", "default-sort-order-id", "last-sequence-number"), 0)
        properties = request.get("properties", {})
        table |= {"format-version": int(properties.pop("format-version", 2)), "table-uuid": str(uuid.uuid4()), "properties": properties,
                  "location": request.get("location") or f"{self.warehouse}/{name}", "last-updated-ms": int(time.time() * 1000),
                  "last-partition-id": 999, "sort-orders": [{"order-id": 0, "fields": []}], "refs": {}}
        apply({"action": "add-schema", "schema": request["schema"]}, table)
        apply({"action": "add-spec", "spec": request.get("partition-spec") or {"spec-id": 0, "fields": []}}, table)
        if table["format-version"] == 1:
            table |= {"schema": request["schema"], "partition-spec": table["partition-specs"][0]["fields"]}
        return self.load(name) if self.tables.setdefault(name, table) is table else error(409, "the table exists")

    def commit(self, name: str, request: Json) -> Reply:
        with self.lock:
            table = copy.deepcopy(self.tables[name])
            if not all(holds(requirement, table) for requirement in request.get("requirements", [])):
                return error(409, "a requirement failed")
            table["last-updated-ms"] = max(table["last-updated-ms"] + 1, int(time.time() * 1000))
            try:
                for update in request["updates"]:
                    apply(update, table)
            except ValueError as problem:
                return error(400, str(problem))
            self.tables[name] = table
            return self.load(name)

    def expire(self, name: str) -> None:
        """Adds a snapshot with the same files, as a compaction does, and removes all others."""
        with self.lock:
            table = self.tables[name]
            identifier = {"snapshot-id": uuid.uuid4().int >> 66}
            changes = {"sequence-number": table["last-sequence-number"] + 1, "summary": {"operation": "replace"}}
            self.commit(name, {"updates": [
                {"action": "add-snapshot", "snapshot": table["snapshots"][-1] | identifier | changes},
                {"action": "set-snapshot-ref", "ref-name": "main", "type": "branch"} | identifier,
                {"action": "remove-snapshots", "snapshot-ids": [snapshot["snapshot-id"] for snapshot in table["snapshots"]]}]})

    def respond(self, path: str, headers: dict[str, str], body: bytes) -> Reply:
        if path == "/v1/oauth/tokens":
            form = dict(urllib.parse.parse_qsl(body.decode()))
            if (form["grant_type"], form["client_id"], form["client_secret"]) != ("client_credentials", "weir", self.secret):
                return 401, {"error": "invalid_client"}
            self.tokens.add(token := uuid.uuid4().hex)
            return 200, {"access_token": token, "token_type": "bearer", "expires_in": 3600}
        if self.secret and headers.get("authorization", "").removeprefix("Bearer ") not in self.tokens:
            return error(401, "the token is invalid")
        request = json.loads(body or b"{}")
        match [urllib.parse.unquote(part).replace("\x1f", ".") for part in path.removeprefix(PREFIX).split("/")[1:]]:
            case ["v1", "config"]:
                return 200, {"defaults": {}, "overrides": {"prefix": "lake"}}
            case []:
                self.namespaces.add(".".join(request["namespace"]))
                return 200, request
            case [space] if space in self.namespaces:
                return 200, {"namespace": space.split(".")}
            case [space, "tables"] if space in self.namespaces:
                return self.create(f"{space}.{request['name']}", request)
            case [space, "tables", name] if request:
                return self.rule(lambda: self.commit(f"{space}.{name}", request))
            case [space, "tables", name]:
                status, result = self.load(f"{space}.{name}")
                return status, result | {"config": self.vended if "x-iceberg-access-delegation" in headers else {}}
        return error(404, "the namespace does not exist")


class Handler(http.server.BaseHTTPRequestHandler):
    server: Catalog

    def do_GET(self) -> None:
        length = int(self.headers.get("Content-Length", 0))
        try:
            if len(body := self.rfile.read(length)) == length:
                headers = {name.lower(): value for name, value in self.headers.items()}
                status, result = self.server.respond(self.path.partition("?")[0], headers, body)
                if status:
                    text = json.dumps(result)
                    self.wfile.write(f"HTTP/1.1 {status} -\r\nConnection: close\r\nContent-Length: {len(text)}\r\n\r\n{text}".encode())
        except ConnectionError:
            pass  # The tests kill clients.

    def do_POST(self) -> None:
        self.do_GET()


def client(url: str, endpoint: str | None = None, **more: str) -> Any:
    """Returns pyiceberg's client, which would ask AWS for a bucket's region if none were set."""
    settings = {"s3.endpoint": endpoint or url, "s3.region": s3server.REGION, "client.region": s3server.REGION,
                "client.access-key-id": s3server.KEY, "client.secret-access-key": s3server.SECRET}
    return importlib.import_module("pyiceberg.catalog.rest").RestCatalog("test", uri=url, **settings, **more)


def table_bucket() -> dict[str, str]:
    """Creates a table bucket in SeaweedFS, and returns the SQL options that select it."""
    server, name = s3server.shared(), f"lake-{uuid.uuid4().hex[:12]}"
    headers = {"Content-Type": "application/x-amz-json-1.1", "X-Amz-Target": "S3Tables.CreateTableBucket"}
    status, reply = server.request("POST", "/", json.dumps({"name": name}).encode(), headers, service="s3tables")
    if status != 200:
        raise OSError(f"cannot create a table bucket: {status} {reply!r}")
    return {"catalog": server.catalog, "prefix": name, "signing_name": "s3"}
