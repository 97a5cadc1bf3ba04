"""File servers for the tests of fsspec, which serve the working directory: `python_servers.py KIND PORT`."""
import contextlib
import http.server
import json
import os
import pathlib
import socket
import subprocess
import sys
import threading
import urllib.parse

USER, PASSWORD = "1001", "012"


def ftp(port, has_facts=True):
    """Refuses to list a folder with a file named `refuse`, whose content is the reply."""
    from pyftpdlib import authorizers, handlers, servers

    def listing(own):
        def command(self, path):
            if not (refusal := pathlib.Path(path, "refuse")).exists():
                return own(self, path)
            if self.data_channel:
                self.data_channel.close()
            self.respond(refusal.read_text())

        return command

    class Handler(handlers.FTPHandler):
        authorizer = authorizers.DummyAuthorizer()
        proto_cmds = {name: command for name, command in handlers.FTPHandler.proto_cmds.items() if has_facts or name != "MLSD"}
        ftp_MLSD, ftp_LIST = listing(handlers.FTPHandler.ftp_MLSD), listing(handlers.FTPHandler.ftp_LIST)
        timeout = 1

    Handler.authorizer.add_user(USER, PASSWORD, os.getcwd(), perm="elradfmwMT")
    servers.FTPServer(("127.0.0.1", port), Handler).serve_forever()


def sftp(port):
    """Runs OpenSSH's SFTP server behind paramiko's transport, which needs no account, and writes the file known_hosts."""
    import paramiko

    def copy(read, write, close):
        with contextlib.suppress(OSError):
            while data := read(1 << 16):
                write(data)
        close()

    class Login(paramiko.ServerInterface):
        def check_auth_password(self, user, password):
            return paramiko.AUTH_SUCCESSFUL if (user, password) == (USER, PASSWORD) else paramiko.AUTH_FAILED

        def check_channel_request(self, kind, number):
            return paramiko.OPEN_SUCCEEDED

        def check_channel_subsystem_request(self, channel, name):
            own, other = socket.socketpair()
            with other:
                server = subprocess.Popen(["/usr/lib/openssh/sftp-server"], stdin=other, stdout=other)
            threading.Thread(target=copy, args=(channel.recv, own.sendall, server.kill)).start()
            threading.Thread(target=copy, args=(own.recv, channel.sendall, server.wait)).start()
            return True

    key = paramiko.ECDSAKey.generate()
    pathlib.Path("known_hosts").write_text(f"[127.0.0.1]:{port} {key.get_name()} {key.get_base64()}\n")
    listener = socket.create_server(("127.0.0.1", port))
    while True:
        connection, _ = listener.accept()
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        transport = paramiko.Transport(connection)
        transport.add_server_key(key)
        transport.start_server(threading.Event(), Login())


class Gateway(http.server.BaseHTTPRequestHandler):
    """A model of WebHDFS, in which a rename onto a file returns false."""

    def answer(self):
        url = urllib.parse.urlsplit(self.path)
        query, path = dict(urllib.parse.parse_qsl(url.query)), pathlib.Path("." + urllib.parse.unquote(url.path)[len("/webhdfs/v1"):])
        data = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        try:
            code, body = (307, b"") if query["op"] in ("CREATE", "APPEND") and "data" not in query else (200, self.run(path, query, data))
        except FileNotFoundError:
            code, body = 404, {"RemoteException": {"exception": "FileNotFoundException", "message": str(path)}}
        body = body if isinstance(body, bytes) else json.dumps(body).encode()
        self.send_response(code)
        self.send_header("Content-Length", str(len(body)))
        if code == 307:
            self.send_header("Location", f"http://{self.headers['Host']}{self.path}&data=true")
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_PUT = do_POST = do_DELETE = answer

    @staticmethod
    def run(path, query, data):
        def status(file):
            return {"pathSuffix": file.name, "type": "DIRECTORY" if file.is_dir() else "FILE", "length": file.stat().st_size,
                    "modificationTime": file.stat().st_mtime_ns // 10**6}

        match query["op"]:
            case "GETFILESTATUS":
                return {"FileStatus": status(path)}
            case "LISTSTATUS":
                return {"FileStatuses": {"FileStatus": [] if path.is_file() else list(map(status, path.iterdir()))}}
            case "OPEN":
                return path.read_bytes()[int(query["offset"]):][:int(query["length"])]
            case "CREATE" | "APPEND":
                with path.open("wb" if query["op"] == "CREATE" else "ab") as file:
                    file.write(data)
            case "MKDIRS":
                path.mkdir(parents=True, exist_ok=True)
            case "DELETE":
                path.unlink()
            case "RENAME":
                return {"boolean": not os.path.exists(target := "." + query["destination"]) and bool(path.rename(target))}
        return {"boolean": True}


if __name__ == "__main__":
    kinds = {"ftp": ftp, "old-ftp": lambda port: ftp(port, has_facts=False), "sftp": sftp,
             "webhdfs": lambda port: http.server.ThreadingHTTPServer(("127.0.0.1", port), Gateway).serve_forever()}
    kinds[sys.argv[1]](int(sys.argv[2]))
